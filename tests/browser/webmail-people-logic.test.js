// Merging contacts, groups, birthdays, due dates and repeated creations, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

// An open channel would keep the process running.
globalThis.BroadcastChannel = class extends EventTarget {};

const load = (name) => importSource(`mail/${name}`);
const keyed = (...entries) => Object.fromEntries(entries.map((entry, at) => [at + 1, entry]));
const card = (id, full, addresses = [], more = {}) => ({ id, uid: id, name: { full }, emails: keyed(...addresses.map((address) => ({ address }))), ...more });
const ids = (cards) => cards.map(({ id }) => id).join(" ");

test("a search ignores accents, but not the marks that form other letters", async () => {
  const { hasWords } = await load("groupware/records");
  for (const [typed, name, isFound] of [
    ["muller", "Müller", true],
    ["MÜLLER", "Muller", true],
    ["weiss lukasz", "Łukasz Weiß", true],
    ["nguyen", "Nguyễn", true],
    ["miller", "Müller", false],
    ["カート", "ガード", false],
  ]) assert.equal(hasWords(typed, name), isFound, typed);
});

test("contacts that share a name or an address are duplicates, also through a third", async () => {
  const { duplicateSets } = await load("contacts/merging");
  const sets = duplicateSets([
    card("a", "Petra Meier", ["petra@x.test"]),
    card("b", "Zoë Roth"),
    card("c", "P. M.", ["pm@y.test"]),
    card("d", "Meier, Petra", ["PM@y.test"]),
    card("e", "zoe roth"),
    card("f", "Petra Meier", [], { kind: "group" }),
    card("g", "Petra Roth", ["other@x.test"]),
    card("h", ""),
    card("i", ""),
  ]);
  assert.deepEqual(sets.map(ids), ["a c d", "b e"]);
});

test("a merged contact has each detail once, and keeps its name and its preferred address", async () => {
  const { mergePatch } = await load("contacts/merging");
  const birth = (date) => keyed({ kind: "birth", date });
  const kept = card("a", "Petra Meier", ["petra@x.test"], { phones: keyed({ number: "+49 30 12" }), notes: keyed({ note: "Fair" }), anniversaries: birth({ month: 5, day: 17 }) });
  const other = card("b", "Petra Roth", [], {
    emails: keyed({ address: "home@y.test", pref: 1 }, { address: "PETRA@x.test" }),
    phones: keyed({ number: "+493012" }, { number: "555" }),
    notes: keyed({ note: "Buyer" }),
    anniversaries: birth({ year: 1980, month: 5, day: 17 }),
    privacy: "private",
    language: "de",
  });
  const patch = mergePatch(kept, [other]);
  const values = Object.entries(patch).map(([name, value]) => [name, typeof value === "string" ? value : Object.values(value)]);
  assert.deepEqual(Object.fromEntries(values), {
    emails: [{ address: "petra@x.test" }, { address: "home@y.test" }],
    phones: [{ number: "+49 30 12" }, { number: "555" }],
    notes: [{ note: "Fair\n\nBuyer" }],
    anniversaries: [{ kind: "birth", date: { year: 1980, month: 5, day: 17 } }],
    nicknames: [{ name: "Petra Roth" }],
    privacy: "private",
    language: "de",
  });
  assert.deepEqual(mergePatch({ ...kept, ...patch }, [other]), {}, "a repeated merge changes nothing");
  assert.deepEqual(mergePatch(card("c", "p@x.test", ["p@x.test"]), [card("d", "Petra", ["p@x.test"])]), { name: { full: "Petra" } });
});

test("the merged contact takes the place of the others in a group", async () => {
  const { membersAfterMerge } = await load("contacts/merging");
  const group = { members: { b: true, x: true, c: true } };
  assert.deepEqual(membersAfterMerge(group, card("a"), [card("b"), card("c")]), { a: true, x: true });
});

test("a member that is only an address becomes a card", async () => {
  const { addressMembers, addressesOf } = await load("contacts/cards");
  const members = { uid: true, "mailto:a+b@x.test": true, "MAILTO:c%40x.test?subject=Hi": true, "mailto:100%@x.test": true };
  assert.deepEqual(addressMembers({ members }).flatMap(addressesOf), ["a+b@x.test", "c@x.test", "100%@x.test"]);
});

test("a personal group is offered with the preferred address of each member, also from nested groups", async () => {
  const { groupOffers } = await load("contacts/group-recipients");
  const group = (id, addresses) => card(id, id, addresses, { kind: "group" });
  const [outer, inner, empty, company] = [group("Falcon"), group("Inner"), group("Empty"), group("Sales", ["sales@x.test"])];
  const petra = card("p", "Petra", [], { emails: keyed({ address: "home@x.test" }, { address: "work@x.test", pref: 1 }) });
  const members = { Falcon: [petra, inner, card("n", "Nils")], Inner: [outer, petra, company], Empty: [] };
  const offers = await groupOffers([petra, outer, empty, company], async (_, { id }) => members[id]);
  assert.deepEqual(offers.map(({ detail }) => detail), ["Group · Petra, Sales · 1 without an email address"]);
  assert.deepEqual(offers[0].members.map(({ email }) => email), ["work@x.test", "sales@x.test"]);
});

test("a birthday may lack the year, and is not in a future year", async () => {
  const { formatBirthday, parseBirthday } = await load("contacts/birthday-text");
  for (const [text, birthday] of [
    ["24.12.", "--12-24"],
    ["29.2.", "--02-29"],
    ["30.2.", undefined],
    ["24.12.45", "1945-12-24"],
    ["1.1.27", "2027-01-01"],
    ["1980-05-17", "1980-05-17"],
    ["24.12.2030", undefined],
  ]) assert.equal(parseBirthday(text, 2027, "de"), birthday, text);
  for (const tag of ["de", "en-US", "cs"]) assert.equal(parseBirthday(formatBirthday("--02-01", tag), 2027, tag), "--02-01", tag);
});

test("a task falls on the last day of a short month, and returns to its date afterwards", async () => {
  const { advance } = await load("tasks/recurrence");
  for (const [recurrenceRule, dates] of [
    [{ frequency: "monthly" }, "2027-01-31 2027-02-28 2027-03-31 2027-04-30 2027-05-31"],
    [{ frequency: "monthly" }, "2027-01-29 2027-02-28 2027-03-29"],
    [{ frequency: "monthly", byMonthDay: [30] }, "2027-12-30 2028-01-30 2028-02-29 2028-03-30"],
    [{ frequency: "monthly" }, "2027-01-28 2027-02-28 2027-03-28"],
    [{ frequency: "monthly", interval: 3 }, "2027-11-30 2028-02-29 2028-05-30"],
    [{ frequency: "yearly" }, "2024-02-29 2025-02-28 2026-02-28 2027-02-28 2028-02-29"],
  ]) {
    const [first, ...later] = dates.split(" ");
    let task = { due: `${first}T00:00:00`, recurrenceRule };
    for (const date of later) {
      task = advance(task, "Europe/Berlin");
      assert.equal(task?.due.slice(0, 10), date, dates);
    }
  }
});

test("a reminder keeps its distance from the due date", async () => {
  const { movedReminder } = await load("tasks/draft");
  for (const [reminder, from, to, moved] of [
    ["2027-01-12T09:00", "2027-01-12", "2027-01-07", "2027-01-07T09:00"],
    ["2027-01-10T18:30", "2027-01-12", "2027-04-01", "2027-03-30T18:30"],
    ["2027-01-10T09:00", "", "2027-04-01", "2027-01-10T09:00"],
    ["2027-01-10T09:00", "2027-01-12", "", "2027-01-10T09:00"],
    ["", "2027-01-12", "2027-01-07", ""],
  ]) assert.equal(movedReminder(reminder, from, to), moved);
});

/** Replaces `fetch` with a server that stores records and loses its first response. Returns the records by ID. */
function loseFirstResponse(context) {
  const records = new Map();
  let requests = 0;
  context.mock.method(globalThis, "fetch", async (_, { body }) => {
    const [[method, { accountId, filter, create, update = {}, destroy = [] }, call]] = JSON.parse(body).methodCalls;
    const id = `o${++requests}`;
    if (create) records.set(id, { ...create.made, accountId });
    for (const [key, patch] of Object.entries(update)) Object.assign(records.get(key), patch);
    for (const key of destroy) records.delete(key);
    if (requests === 1) throw new TypeError("the connection was lost");
    const found = [...records].filter(([, record]) => record.accountId === accountId && record.uid === filter?.uid);
    return Response.json({ methodResponses: [[method, { created: { made: { id } }, ids: found.map(([key]) => key) }, call]] });
  });
  return records;
}

for (const [change, accountId, second, expected] of [
  ["nothing", "anna", { title: "Tea", note: "Green" }, { title: "Tea", note: "Green" }],
  ["its content", "anna", { title: "Coffee" }, { title: "Coffee", note: null }],
  ["its mailbox", "ben", { title: "Tea" }, { title: "Tea" }],
]) {
  test(`an item exists once if ${change} is changed after a lost response`, async (context) => {
    const { create, newUid } = await load("groupware/records");
    const [records, uid] = [loseFirstResponse(context), newUid()];
    await assert.rejects(create("Task", "anna", { uid, title: "Tea", note: "Green" }));
    const id = await create("Task", accountId, { uid, ...second });
    assert.deepEqual([...records], [[id, { uid, accountId, ...expected }]]);
  });
}
