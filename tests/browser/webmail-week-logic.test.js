// Working hours, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const [working, time] = await Promise.all(
  ["working-hours", "time"].map((name) => importSource(`mail/calendar/${name}`)),
);
const BERLIN = "Europe/Berlin";
const TOKYO = "Asia/Tokyo";
const NEW_YORK = "America/New_York";
const MONDAY = "2026-03-02";
const WORK_WEEK = ["mo", "tu", "we", "th", "fr"];

const period = (start, end, days = WORK_WEEK) => ({ days, start: start * 60, end: end * 60 });
const hoursIn = (timeZone, ...periods) => ({ timeZone, periods });

test("the time outside the working hours is shaded on the reader's clock", () => {
  for (const [hours, day, expected] of [
    [hoursIn(BERLIN, period(9, 17)), MONDAY, "0-9 17-24"],
    [hoursIn(BERLIN, period(9, 17)), "2026-03-01", "0-24"],
    [hoursIn(BERLIN, period(13, 24), period(0, 12), period(8, 10)), MONDAY, "12-13"],
    [hoursIn(TOKYO, period(7, 15)), MONDAY, "7-23"],
    [hoursIn(TOKYO, period(7, 15)), "2026-03-01", "0-23"],
    [hoursIn(NEW_YORK, period(9, 17)), MONDAY, "0-15 23-24"],
    // New York has changed its clocks, and Berlin has not.
    [hoursIn(NEW_YORK, period(9, 17)), "2026-03-09", "0-14 22-24"],
    [hoursIn(BERLIN, period(9, 17, ["su"])), "2026-03-29", "0-9 17-24"],
    [hoursIn("Asia/Atlantis", period(9, 17)), MONDAY, ""],
  ]) {
    const spans = working.minutesOff(hours, time.parseDay(day), BERLIN);
    const found = spans.map(({ from, to }) => `${from / 60}-${to / 60}`).join(" ");
    assert.equal(found, expected, `${JSON.stringify(hours)} on ${day}`);
  }
});

test("the grid opens at the earliest start of work", () => {
  for (const [hours, expected] of [
    [hoursIn(BERLIN, period(13, 17), period(9, 12)), 9 * 60],
    [hoursIn(BERLIN, period(10, 14, ["sa"])), 10 * 60],
    [hoursIn(BERLIN, period(0, 8, ["mo"])), 0],
    [hoursIn(BERLIN, period(22, 24, ["su"]), period(0, 6, ["mo"])), 22 * 60],
    [hoursIn(NEW_YORK, period(9, 17, ["tu"])), 15 * 60],
    [hoursIn(BERLIN, period(0, 24, working.WEEKDAYS)), undefined],
  ]) {
    assert.equal(
      working.earliestStart(hours, time.parseDay(MONDAY), BERLIN),
      expected,
      JSON.stringify(hours),
    );
  }
});

test("suggestions lie within the hours of all attendees", () => {
  const early = { hours: hoursIn(BERLIN, period(6, 14)), isColleague: true };
  const abroad = (zone) => ({ hours: hoursIn(zone, period(9, 17)), isColleague: true });
  const unset = { isColleague: true };
  const room = { isColleague: false };
  for (const [attendees, expected] of [
    [[], "8-18"],
    [[unset, room], "8-18"],
    [[early, room], "6-14"],
    [[early, unset], "8-14"],
    [[early, abroad(TOKYO)], "6-9"],
    [[unset, abroad(NEW_YORK)], "15-18"],
    [[early, abroad(NEW_YORK)], ""],
  ]) {
    const range = working.spanOfDays(time.parseDay(MONDAY), 1, BERLIN);
    const hour = (instant) => time.localOf(instant, BERLIN).hour;
    const found = working
      .commonTime(attendees, range, BERLIN)
      .map(({ from, to }) => `${hour(from)}-${hour(to)}`);
    assert.equal(found.join(" "), expected, JSON.stringify(attendees));
  }
});

test("another account's hours are shown while only its calendars are visible", () => {
  const hidden = { accountId: "own", isVisible: false };
  const manager = { accountId: "manager" };
  for (const [calendars, expected] of [
    [[], "own"],
    [[{ accountId: "own" }, manager], "own"],
    [[hidden, manager, manager], "manager"],
    [[hidden, manager, { accountId: "room" }], "own"],
  ]) {
    assert.equal(working.shownOwner(calendars, "own"), expected);
  }
});

test("an edited period stays valid", () => {
  for (const [found, expected] of [
    [working.withStart(period(8, 12), 10 * 60), period(10, 12)],
    [working.withStart(period(8, 12), 12 * 60), period(12, 16)],
    [working.withStart(period(8, 12), 23 * 60), period(23, 24)],
    [working.withDayToggled(period(8, 12, ["we"]), "mo"), period(8, 12, ["mo", "we"])],
    [working.withDayToggled(period(8, 12, ["mo", "we"]), "mo"), period(8, 12, ["we"])],
    [working.withDayToggled(period(8, 12, ["we"]), "we"), period(8, 12, ["we"])],
  ]) {
    assert.deepEqual(found, expected);
  }
});
