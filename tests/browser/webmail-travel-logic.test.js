// Tests which months and attachments are stored for offline use, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const months = await importSource("mail/offline/months");
const { daysOf, instantOf, parseDay } = await importSource("mail/calendar/time");
const { withOpened } = await importSource("mail/offline/attachment-limits");
const { withContentIds } = await importSource("mail/compose/stored-images");

test("the stored months cover every view in every time zone", () => {
  for (let offset = 0; offset < 90; offset++) {
    const day = parseDay("2027-01-01").add({ days: offset });
    for (const view of ["day", "workweek", "week", "month", "list"]) {
      for (const firstDay of [1, 6, 7]) {
        const days = daysOf(view, day, firstDay);
        const covering = months.monthsCovering(days[0], days.at(-1));
        const ranges = covering.map(months.rangeOf);
        const name = `${view} of ${day}`;
        const start = instantOf(days[0], "Pacific/Kiritimati");
        const end = instantOf(days.at(-1).add({ days: 1 }), "Etc/GMT+12");
        assert.ok(instantOf(ranges[0].first, "UTC") <= start, name);
        assert.ok(instantOf(ranges.at(-1).end, "UTC") >= end, name);
        assert.ok(
          covering.every((month) => months.monthsAround(day).includes(month)),
          name,
        );
        if (view === "month") assert.equal(covering.length, 1, name);
      }
    }
  }
});

test("the twelve most recently viewed months are remembered", () => {
  const year = Array.from({ length: 12 }, (_, index) => `month ${index}`);
  assert.deepEqual(months.withViewed(year, ["new"]), ["new", ...year.slice(0, 11)]);
  assert.deepEqual(months.withViewed(["a", "b"], ["b"]), ["b", "a"]);
});

test("a day has the stored events that touch it in the reader's time zone", () => {
  const utc = (start, duration) => ({ start, duration, timeZone: "Etc/UTC" });
  const day = parseDay("2027-03-10");
  for (const [event, zone, isShown] of [
    [utc("2027-03-09T20:00:00", "PT1H"), "Asia/Tokyo", true],
    [utc("2027-03-09T20:00:00", "PT1H"), "Europe/Berlin", false],
    [utc("2027-03-09T23:00:00", "PT1H"), "UTC", false],
    [utc("2027-03-10T00:00:00", "PT0S"), "UTC", true],
    [utc("2027-03-11T00:00:00", "PT1H"), "UTC", false],
    [utc("2027-03-01T00:00:00", "P20D"), "UTC", true],
    [{ start: "2027-03-10T00:00:00", duration: "P1D", showWithoutTime: true }, "Asia/Tokyo", true],
    [utc("never", "PT1H"), "UTC", false],
  ]) {
    const found = months.eventsBetween([event], day, day, zone);
    assert.equal(found.length === 1, isShown, `${JSON.stringify(event)} in ${zone}`);
  }
});

test("the least recently opened attachments give way", () => {
  const file = (address, megabytes) => ({ address, size: megabytes * 1024 * 1024 });
  const files = (count, size) =>
    Array.from({ length: count }, (_, index) => file(`${index}`, size));
  for (const [stored, opened, expected] of [
    [files(9, 10), file("new", 10), [file("new", 10), ...files(9, 10)]],
    [files(10, 10), file("new", 1), [file("new", 1), ...files(9, 10)]],
    [files(10, 10), file("9", 10), [file("9", 10), ...files(9, 10)]],
    [files(200, 0), file("new", 0), [file("new", 0), ...files(199, 0)]],
  ]) {
    assert.deepEqual(withOpened(stored, opened), expected);
  }
});

test("only the embedded images of a stored view become parts of a forward", () => {
  const source = 'src="/jmap/download/a1/m7-2/picture?type=image/png"';
  for (const [view, blobIds] of [
    [`<img ${source} alt="">`, ["m7-2"]],
    [`<img alt="a > b" ${source}><img ${source}>`, ["m7-2"]],
    [`<p>&lt;img ${source}&gt;</p>`, []],
    [`<img alt="x"> ${source}`, []],
    ['<img src="data:image/png;base64,AAAA">', []],
  ]) {
    const { html, images } = withContentIds(view, "x");
    assert.deepEqual(
      images.map(({ blobId }) => blobId),
      blobIds,
      view,
    );
    assert.equal(
      html,
      blobIds.length ? view.replaceAll(source, `src="cid:${images[0].cid}"`) : view,
    );
  }
});
