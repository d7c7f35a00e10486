// Calendars side by side, categories, free/busy states and forwarded meetings, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

globalThis.navigator ??= { language: "en" };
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
