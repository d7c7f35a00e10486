// Calendars side by side, categories, free/busy states and forwarded meetings, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const load = (name) => importSource(`mail/calendar/${name}`);

test("each person has one column, whose first editable calendar takes new events", async () => {
  const { peopleOf } = await load("people");
  const calendar = (accountId, id, more) => ({ accountId, id, owner: accountId, ...more });
  const calendars = [
    calendar("me", "hidden", { isOwn: true, mayWrite: true, isVisible: false }),
    calendar("me", "work", { isOwn: true, mayWrite: true }),
    calendar("anna", "board"),
    calendar("anna", "travel", { mayWrite: true }),
    calendar("anna", "other", { mayWrite: true }),
    calendar("chen", "read"),
    calendar("dora", "hidden", { mayWrite: true, isVisible: false }),
  ];
  const colleagues = ["anna", "room"].map((id) => ({ id, name: id }));
  assert.deepEqual(
    peopleOf(calendars, colleagues).map(({ name, target }) => [name, target?.id]),
    [
      ["My calendars", "work"],
      ["anna", "travel"],
      ["chen", undefined],
      ["room", undefined],
    ],
  );
});

test("the colour of a category depends only on its name", async () => {
  const { categoryColour, eventColour } = await load("categories");
  for (const [colour, ...names] of [
    ["red", "Red category", "Rote Kategorie", "Catégorie rouge", "Kategoria czerwona"],
    ["green", "Travel (green)", "GRÜNE Kategorie", "Gru\u0308n", "Zelená kategorie"],
    ["blue", "Blue category", "Categoria blu", "Categoría azul", "Blue or red"],
    ["orange", "Orange Kategorie", "Oranje categorie"],
    ["purple", "Purple category", "Lila Kategorie"],
    ["yellow", "Yellow category", "Gelbe Kategorie"],
  ]) {
    for (const name of names) assert.equal(categoryColour(name), colour, name);
  }
  assert.equal(categoryColour("Travel"), categoryColour(" TRAVEL"));
  const others = [
    "Travel",
    "Board",
    "Customer",
    "Private",
    "Holiday",
    "Training",
    "Hundred",
    "出張",
  ];
  assert.ok(new Set(others.map(categoryColour)).size >= 5);
  assert.equal(eventColour({ keywords: { Red: true, Blue: true } }), "blue");
  assert.equal(eventColour({}), undefined);
});

test("categories are typed as a list, and are suggested once", async () => {
  const { distinctCategories, parseCategories, suggestCategories } = await load("categories");
  assert.deepEqual(distinctCategories(parseCategories(" a/b, Tax;; tax ")), ["a/b", "Tax"]);
  for (const [text, inUse, chosen, expected] of [
    ["re", ["Press", "Red Category"], [], ["Press", "Red Category", "Green category"]],
    ["re", ["Press"], ["press", "Red category"], ["Green category"]],
    ["x", ["Press"], [], []],
  ]) {
    assert.deepEqual(suggestCategories(text, inUse, chosen), expected);
  }
});

test("only the free/busy states that take effect are offered and stored", async () => {
  const { showAsChoices, showAsOf, withShowAs } = await load("show-as");
  const all = ["free", "workingElsewhere", "tentative", "busy", "outOfOffice"];
  const notBusy = all.filter((state) => state !== "busy");
  for (const [event, response, expected] of [
    [{}, undefined, all],
    [{ status: "tentative", isOrigin: true }, undefined, all],
    [{ isOrigin: false }, "accepted", all],
    [{ isOrigin: false }, "needs-action", notBusy],
    [{ isOrigin: false }, "tentative", notBusy],
    [{ isOrigin: false, status: "tentative" }, "accepted", notBusy],
    [{ isOrigin: false }, "declined", ["free"]],
    [{ status: "cancelled" }, undefined, ["free"]],
  ]) {
    assert.deepEqual(showAsChoices(event, response), expected, JSON.stringify([event, response]));
  }
  for (const [event, showAs, expected] of [
    [{}, "workingElsewhere", { freeBusyStatus: "free" }],
    [{ status: "tentative" }, "outOfOffice", { freeBusyStatus: "busy" }],
    [{ status: "tentative" }, "busy", { freeBusyStatus: "busy", status: "confirmed" }],
  ]) {
    assert.deepEqual(withShowAs(event, showAs), { showAs, ...expected });
  }
  assert.deepEqual([{}, { freeBusyStatus: "free" }].map(showAsOf), ["busy", "free"]);
});

test("only the organiser is offered the sender of a reply as a new guest", async () => {
  const { uninvitedSender } = await load("forwarded");
  const listing = (...names) => ({
    organizerCalendarAddress: "mailto:anna@a.test",
    participants: Object.fromEntries(
      ["anna", ...names].map((name) => [name, { calendarAddress: `mailto:${name}@a.test` }]),
    ),
  });
  const reply = listing("chen");
  assert.equal(uninvitedSender(reply, listing("bob"), "Chen@a.test"), reply.participants.chen);
  for (const [stored, sender] of [
    [listing("chen"), "chen@a.test"],
    [listing("bob"), "mallory@a.test"],
    [listing("bob"), "anna@a.test"],
    [{ ...listing("bob"), isOrigin: false }, "chen@a.test"],
    [{ ...listing("bob"), status: "cancelled" }, "chen@a.test"],
    [{}, "chen@a.test"],
  ]) {
    assert.equal(uninvitedSender(reply, stored, sender), undefined, JSON.stringify(stored));
  }
});
