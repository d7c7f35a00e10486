// The calendar's arithmetic, without a browser: the pages' own build tool loads it.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";

import { runnerImport } from "../../node/web/node_modules/vite/dist/node/index.js";

Object.defineProperty(globalThis, "navigator", { value: { language: "en-US", languages: ["en-US"] } });
const root = join(import.meta.dirname, "../../node/web");
const load = async (name) => (await runnerImport(join(root, `src/mail/calendar/${name}.ts`), { root, logLevel: "error" })).module;
const [{ firstFree, inLanes, sideBySide }, time, rules] = await Promise.all(["layout", "time", "rule"].map(load));
const day = time.parseDay;
const BERLIN = "Europe/Berlin";

let seed = 7;
const random = (below) => (seed = (seed * 48271) % 2147483647) % below;
const spans = (count, within, longest) => Array.from({ length: random(count) }, () => random(within)).map((from) => ({ from, to: Math.min(within, from + 1 + random(longest)) }));
const meet = (a, b) => a.from < b.to && b.from < a.to;
const pairs = (all) => all.flatMap((a, at) => all.slice(at + 1).map((b) => [a, b]));

test("no event covers another, and none is lost", () => {
  for (let round = 0; round < 500; round++) {
    const items = spans(14, 600, 200);
    const boxes = sideBySide(items, 30).map(({ item: { from, to }, column, width, columns }) =>
      ({ high: { from, to: Math.max(to, from + 30) }, wide: { from: column / columns, to: (column + width) / columns } }));
    assert.equal(boxes.length, items.length);
    assert.ok(boxes.every(({ wide }) => wide.to <= 1) && !pairs(boxes).some(([a, b]) => meet(a.high, b.high) && meet(a.wide, b.wide)), JSON.stringify(items));

    const bars = spans(14, 7, 4);
    const { shown, hidden, lanes } = inLanes(bars, 7, 3);
    assert.ok(!pairs(shown).some(([a, b]) => a.lane === b.lane && meet(a.item, b.item)));
    hidden.forEach((more, at) => {
      const isThere = (bar) => meet(bar, { from: at, to: at + 1 });
      const there = shown.filter(({ item }) => isThere(item));
      assert.equal(there.length + more, bars.filter(isThere).length);
      assert.ok(more === 0 || there.every(({ lane }) => lane < lanes - 1), "the count of the others covers a bar");
    });
  }
});

test("the next free time is the first that fits", () => {
  const open = [{ from: 0, to: 100 }, { from: 150, to: 250 }];
  for (let round = 0; round < 500; round++) {
    const [taken, from, length] = [spans(9, 250, 50), random(200), 1 + random(60)];
    const fits = (start) => start >= from && open.some((span) => span.from <= start && start + length <= span.to) && !taken.some((busy) => meet(busy, { from: start, to: start + length }));
    assert.equal(firstFree(taken, open, from, length, 10), Array.from({ length: 25 }, (_, step) => step * 10).find(fits));
  }
});

test("days of 23 and 25 hours", () => {
  const shown = (start, duration, zone = BERLIN) => time.timesIn({ start, duration, timeZone: BERLIN }, zone);
  assert.deepEqual(["2026-03-29", "2026-10-25"].map((one) => time.hoursOf(day(one), BERLIN)), [23, 25]);
  assert.equal(shown("2026-03-29T01:00:00", "PT2H").end.hour, 4);
  assert.equal(shown("2026-03-28T12:00:00", "P1D").end.hour, 12);
  const night = shown("2026-10-24T22:00:00", "PT9H");
  assert.deepEqual(["2026-10-24", "2026-10-25", "2026-10-26"].map((one) => time.partOn(night, day(one))), [{ from: 1320, to: 1440 }, { from: 0, to: 360 }, undefined]);
  assert.equal(time.timingOf(night, BERLIN, BERLIN).duration, "PT9H");
  assert.deepEqual(time.partOn(shown("2026-10-25T02:45:00", "PT30M"), day("2026-10-25")), { from: 165, to: 165 });
  assert.equal(time.timingOf(shown("2026-03-18T15:00:00", "PT1H", "America/New_York"), "America/New_York", BERLIN).start, "2026-03-18T15:00:00");
  assert.equal(time.partOn(shown("2026-03-18T23:00:00", "PT1H"), day("2026-03-19")), undefined);
});

test("a month has whole weeks from the chosen first day on", () => {
  const ends = (firstDay) => { const days = time.daysOf("month", day("2026-02-10"), firstDay); return `${days[0]} ${days.at(-1)}`; };
  assert.deepEqual([1, 7].map(ends), ["2026-01-26 2026-03-01", "2026-02-01 2026-02-28"]);
});

test("rules are put into words; others are left alone", () => {
  const first = day("2026-03-31");
  const words = (rule, from = first) => rules.ruleWords(rule, from);
  const last = { frequency: "monthly", byDay: [{ day: "tu" }], bySetPosition: [-1] };
  assert.equal(words(last), "Monthly on the last Tuesday");
  assert.equal(words({ frequency: "monthly", interval: 3, byMonthDay: [-1], count: 1 }), "Every 3 months on the last day, 1 time");
  assert.equal(words({ frequency: "yearly", byMonth: ["3"], until: "2030-12-31T23:59:59" }), "Yearly on March 31, until Dec 31, 2030");
  assert.equal(words({ frequency: "monthly", byMonthDay: [28, 29, 30, 31], bySetPosition: [-1] }), "Monthly on day 31");
  assert.equal(words({ frequency: "yearly", byMonth: ["2"], byMonthDay: [-1] }, day("2028-02-29")), "Yearly on February 29");
  for (const rule of [{ frequency: "hourly" }, { frequency: "yearly", byWeekNo: [14] }, { frequency: "monthly", byMonthDay: [1, 31] }, { frequency: "weekly", byMonth: ["3"] }]) {
    assert.equal(rules.repeatOf(rule, first), undefined);
  }
});

test("dates and times are parsed in the order of the locale", async () => {
  const { parseDate, parseTime } = await load("date-text");
  const dates = [["3.7.", "de", "2026-07-03"], ["3/7/26", "en-US", "2026-03-07"], ["17.5.80", "de", "1980-05-17"], ["2027-01-02", "de", "2027-01-02"], ["30.2.2026", "de"], ["1.2.202", "de"], ["3 May 5", "en-GB"]];
  for (const [text, locale, expected] of dates) assert.equal(parseDate(text, 2026, locale), expected, text);
  const times = [["9", "09:00"], ["14", "14:00"], ["930", "09:30"], ["21.05", "21:05"], ["12:15\u202fAM", "00:15"], ["12pm", "12:00"], ["24"], ["9:75"], ["13 pm"], [""]];
  for (const [text, expected] of times) assert.equal(parseTime(text), expected, text);
});

test("a recurring task advances until its rule ends", async () => {
  const { advance } = await load("../tasks/recurrence");
  const next = (due, recurrenceRule) => advance({ due: `${due}T00:00:00`, recurrenceRule }, BERLIN)?.due.slice(0, 10);
  const fortnightly = { frequency: "weekly", interval: 2, byDay: [{ day: "mo" }, { day: "th" }] };
  assert.deepEqual([next("2026-06-08", fortnightly), next("2026-06-11", fortnightly)], ["2026-06-11", "2026-06-22"]);
  assert.equal(next("2026-06-26", { frequency: "monthly", byDay: [{ day: "fr", nthOfPeriod: -1 }] }), "2026-07-31");
  assert.equal(next("2024-02-29", { frequency: "yearly" }), "2025-02-28");
  for (const end of [{ count: 1 }, { until: "2026-06-08T23:59:59" }]) assert.equal(next("2026-06-08", { frequency: "daily", ...end }), undefined);
});

const typed = (pieces, most) => Array.from({ length: random(most) }, () => pieces[random(pieces.length)]).join("");

test("a typed date or time is rejected or valid, and a formatted one is read back", async () => {
  const { formatDate, formatTime, parseDate, parseTime } = await load("date-text");
  for (let round = 0; round < 500; round++) {
    const text = typed(["1", "2", "9", "0", "31", "2026", ".", "/", "-", ":", " ", "pm"], 7);
    const [date, clock] = [parseDate(text, 2026), parseTime(text)];
    if (date) assert.equal(day(date).toString(), date, text);
    if (clock) assert.equal(parseTime(formatTime(clock)), clock, text);
    const valid = day("1990-01-01").add({ days: random(20_000) }).toString();
    assert.equal(parseDate(formatDate(valid), 2026), valid);
  }
});

test("removing a term from a search does not change the meaning of the others", async () => {
  const { termsOf, textOf } = await load("../inbox/search/terms");
  const meaning = (terms) => terms.map(({ field, value, not, group }) => [field, value, !!not, group?.operator, group && meaning(group.terms)]);
  const isInvalid = ({ isStray, group }) => isStray || group?.terms.length === 0 || group?.terms.some(isInvalid);
  const pieces = ["offer ", "Größe ", '"two words" ', '"OR" ', "from:anna ", "subject:(", "is:unread ", "-", "OR ", "AND ", "NOT ", "(", ") ", "{", "} "];
  for (let round = 0; round < 2000; round++) {
    const text = typed(pieces, 10);
    const terms = termsOf(text).toSpliced(random(3), 1);
    // Empty brackets and misplaced operators are reported as not understood, so they have no meaning to preserve.
    if (!terms.some(isInvalid)) assert.deepEqual(meaning(termsOf(textOf(terms))), meaning(terms), text);
  }
  assert.ok(termsOf("(".repeat(50_000))[0].isStray);
});

test("plain text keeps the target of a link unless the label shows it", async () => {
  const { linkText } = await load("../compose/link-text");
  assert.equal(linkText("", "https://x.test/"), "<https://x.test/>");
  assert.equal(linkText("agenda", "https://x.test/agenda"), "agenda <https://x.test/agenda>");
  assert.equal(linkText("www.x.test", "http://www.x.test/"), "www.x.test");
  assert.equal(linkText("Anna@x.test", "mailto:anna@x.test"), "Anna@x.test");
});
