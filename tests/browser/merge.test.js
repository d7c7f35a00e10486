// The merge of a form with what others have saved, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const { Conflict, mergeFields } = await importSource("shared/api/merge");
// An open channel would keep the process alive.
globalThis.BroadcastChannel = EventTarget;

const merged = (base, mine, theirs) => mergeFields({ it: base }, { it: mine }, { it: theirs }).it;
const rules = (names) => [...names].map((name) => ({ name }));

test("changes of different values and items are both kept", () => {
  for (const [base, mine, theirs, expected] of [
    [1, 2, 1, 2],
    [1, 1, 3, 3],
    [1, 2, 2, 2],
    [undefined, null, "x", "x"],
    [{ a: 1, b: 1 }, { a: 2, b: 1 }, { a: 1, b: 3, c: 4 }, { a: 2, b: 3, c: 4 }],
    [["a"], ["a", "mine"], ["a", "theirs"], ["a", "theirs", "mine"]],
    [["a", "b"], ["a", "b", "c"], ["b"], ["b", "c"]],
    [["a", "b"], ["b"], ["a", "b", "c"], ["b", "c"]],
    [rules("ab"), rules("ba"), rules("abc"), rules("bca")],
    [rules("ab"), rules("Ab"), rules("aB"), rules("AB")],
    [rules("abc"), rules("abC"), rules("Abc"), rules("AbC")],
  ]) {
    assert.deepEqual(merged(base, mine, theirs), expected);
  }
});

test("changes of the same value or item conflict", () => {
  for (const [base, mine, theirs] of [
    [1, 2, 3],
    [rules("a"), rules("b"), rules("c")],
    [rules("ab"), rules("Ab"), rules("b")],
    [rules("ab"), rules("b"), rules("Ab")],
    [rules("ab"), rules("abc"), rules("ba")],
    [{ text: "a" }, { text: "a", html: "<p>a" }, { text: "b" }],
  ]) {
    assert.throws(() => merged(base, mine, theirs), Conflict);
  }
});

/** Serves one JMAP record. The patch `overtaking` is applied between the first read and the first save. */
function serveRecord(t, record, overtaking) {
  let state = 0;
  const methods = {
    get: () => ["get", { state: String(state), list: [record] }],
    set: ({ ifInState, update }) => {
      if (state === 0) {
        Object.assign(record, overtaking);
        state++;
      }
      if (ifInState && ifInState !== String(state)) return ["error", { type: "stateMismatch" }];
      Object.assign(record, ...Object.values(update));
      state++;
      return ["set", {}];
    },
  };
  t.mock.method(globalThis, "fetch", async (_, { body }) => {
    const [[name, args, id]] = JSON.parse(body).methodCalls;
    return Response.json({ methodResponses: [[...methods[name.split("/")[1]](args), id]] });
  });
  return record;
}

test("an outdated tab changes only its own items of a preference", async (t) => {
  const { editPreference, preferences, preferItem } = await importSource("mail/preferences");
  const stored = serveRecord(t, { picturesFrom: ["earlier"] }, { picturesFrom: ["earlier", "meanwhile"] });
  const saves = [
    preferItem("picturesFrom", "undone", true),
    preferItem("picturesFrom", "undone", false),
    editPreference("expandedSections", (sections) => ({ ...sections, favourites: false })),
    preferItem("picturesFrom", "mine", true),
  ];
  assert.deepEqual(preferences().picturesFrom, ["mine"]);
  await Promise.all(saves);
  assert.deepEqual(stored, { picturesFrom: ["earlier", "meanwhile", "mine"], expandedSections: { favourites: false } });
  assert.deepEqual(preferences().picturesFrom, stored.picturesFrom);
});

test("a form is merged with a change that overtakes its save, or refused", async (t) => {
  const { saveForm } = await importSource("mail/jmap/stored");
  const save = () => saveForm("Identity", "a", "1", { name: "old", text: "old" }, { name: "old", text: "mine" });
  const other = serveRecord(t, { name: "old", text: "old" }, { name: "theirs" });
  await save();
  assert.deepEqual(other, { name: "theirs", text: "mine" });
  const same = serveRecord(t, { name: "old", text: "old" }, { text: "theirs" });
  await assert.rejects(save, { code: "conflict" });
  assert.equal(same.text, "theirs");
});

test("an edit of reminders keeps those that were changed elsewhere", async (t) => {
  const { updateRebased } = await importSource("mail/groupware/concurrent");
  // Each letter is a reminder. As on the server, its key is its position, and a space is a gap.
  const record = (letters) => ({
    alerts: Object.fromEntries([...letters].flatMap((offset, key) => (offset === " " ? [] : [[key, { trigger: { offset } }]]))),
  });
  for (const [base, mine, theirs, expected] of [
    ["a", "am", "at", "amt"],
    ["", "m", "t", "mt"],
    ["ab", "abm", "b", "bm"],
    ["abc", "a c", "bc", "c"],
    ["a", "m", "at", "mt"],
    // The save is repeated after a lost response.
    ["a", "m", "m", "m"],
  ]) {
    const stored = serveRecord(t, record(base), record(theirs));
    await updateRebased("Task", "a", "1", record(base), record(mine));
    const offsets = Object.values(stored.alerts).map(({ trigger }) => trigger.offset);
    assert.equal(offsets.toSorted().join(""), expected, `${base}, ${mine}, ${theirs}`);
  }
});
