// Meeting links, time zones and published events, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const [conference, zones, endZone, seriesZone, published, forwarded, time] = await Promise.all(
  ["conference", "zones", "end-zone", "series-zone", "published", "forwarded", "time"].map((name) =>
    importSource(`mail/calendar/${name}`),
  ),
);
const BERLIN = "Europe/Berlin";
const TOKYO = "Asia/Tokyo";

test("only HTTPS links to meetings of known services are joined", () => {
  const meetings = [
    "https://teams.microsoft.com/l/meetup-join/19%3ameeting_x%40thread.v2/0?context=%7b%7d",
    "https://teams.live.com/meet/9312?p=x",
    "https://us02web.zoom.us/j/812345?pwd=a.1",
    "https://meet.google.com/abc-defg-hij",
    "https://paper.webex.com/paper/j.php?MTID=m1",
    "https://paper.webex.com/meet/carla",
    "https://meet.jit.si/Budget",
  ];
  for (const url of meetings) {
    for (const description of [
      url,
      `Help<https://aka.ms/help> Join<${url}>`,
      `(see ${url}).`,
      `<a href="${url}">Join</a>`,
    ]) {
      assert.equal(conference.meetingUrl({ description })?.href, url, description);
    }
    assert.equal(
      conference.meetingUrl({ locations: { 1: { name: `Room 2; ${url}` } } })?.href,
      url,
    );
  }
  const others = [
    "http://zoom.us/j/1",
    "https://zoom.us.stranger.invalid/j/1",
    "https://notzoom.us/j/1",
    "https://zoom.us@stranger.invalid/j/1",
    "https://user@zoom.us/j/1",
    "https://zoom.us:8443/j/1",
    "https://zoom.us/download",
    "https://teams.microsoft.com/meetingOptions/?x=1",
    "https://meet.jit.si/static/dialInInfo.html",
    "https://[",
  ];
  for (const description of others)
    assert.equal(conference.meetingUrl({ description }), undefined, description);
  assert.equal(
    conference.meetingUrl({ description: "https://zoom.us/j/1?a=1&amp;b=2" }).search,
    "?a=1&b=2",
  );
});

test("a CONFERENCE link is joined on any host, but only with HTTPS", () => {
  for (const [uri, host] of [
    ["https://talk.example.test/a", "talk.example.test"],
    ["javascript:alert(1)", undefined],
    ["http://talk.example.test/a", undefined],
  ]) {
    assert.equal(conference.meetingUrl({ virtualLocations: { 1: { uri } } })?.host, host, uri);
  }
});

test("dial-in numbers keep their conference ID and are listed once", () => {
  const cases = [
    [
      "+49 69 667781666,,123456#<tel:+4969667781666,,123456%23> Germany",
      ["tel:+4969667781666,,123456%23"],
    ],
    ["+13017158592,,812345#,,,,*99# US", ["tel:+13017158592,,812345%23,,,,*99%23"]],
    ["+1 (301) 715-8592, or +49 (0)30 1234567.", ["tel:+13017158592", "tel:+49301234567"]],
    ["+49 30 1234567 10:00", ["tel:+49301234567"]],
    ["UTC+01:00, ID 812 3456 7890, +5 guests, https://zoom.us/j/1?pwd=-+12345678", []],
  ];
  for (const [description, uris] of cases)
    assert.deepEqual(
      conference.dialInNumbers({ description }).map(conference.telUri),
      uris,
      description,
    );
});

test("each zone is listed once under its current name, and a stored name stays selected", () => {
  const supported = ["Europe/Kiev", "Asia/Calcutta"];
  const cases = [
    ["", ["Asia/Kolkata", "Europe/Kyiv", "Etc/UTC"]],
    ["Asia/Calcutta", ["Asia/Calcutta", "Europe/Kyiv", "Etc/UTC"]],
    ["UTC", ["Asia/Kolkata", "Europe/Kyiv", "UTC"]],
  ];
  for (const [selected, values] of cases) {
    const options = zones.zoneOptions(supported, selected);
    assert.deepEqual(
      options.map(({ value }) => value),
      values,
    );
    assert.deepEqual(
      options.map(({ label }) => label),
      ["Asia/Kolkata", "Europe/Kyiv", "UTC"],
    );
  }
});

test("the typed end keeps its reading when a zone changes", () => {
  const local = (hour) => time.at(time.parseDay("2099-01-06"), hour * 60);
  const flight = { end: local(1), zone: BERLIN, endZone: TOKYO };
  const cases = [
    [{ end: local(9), zone: BERLIN, endZone: null }, { endZone: TOKYO }, [1, 9, TOKYO]],
    [flight, { end: local(10) }, [2, 10, TOKYO]],
    [flight, { zone: "Europe/London" }, [0, 9, TOKYO]],
    [flight, { zone: TOKYO }, [9, 9, null]],
    [flight, { zone: null }, [9, 9, null]],
    [flight, { endZone: null }, [9, 9, null]],
  ];
  for (const [fields, change, expected] of cases) {
    const result = endZone.withZones(fields, change);
    assert.deepEqual(
      [result.end.hour, endZone.localEnd(result).hour, result.endZone],
      expected,
      JSON.stringify(change),
    );
  }
});

test("a rule names its zone only if the reader has another day", () => {
  const cases = [
    ["T16:00:00", "America/Los_Angeles", "America/Los_Angeles"],
    ["T09:00:00", BERLIN, undefined],
    ["T23:00:00", null, undefined],
  ];
  for (const [start, timeZone, expected] of cases)
    assert.equal(seriesZone.zoneOfRule({ start: `2099-01-05${start}`, timeZone }, TOKYO), expected);
});

test("published events are collected from all calendar files, without invitations and duplicates", () => {
  const files = [
    ["first", "text/calendar", null],
    ["named", "application/octet-stream", "Back.ICS"],
    ["ticket", "application/pdf", "ticket.pdf"],
  ];
  assert.deepEqual(
    published.furtherCalendarFiles(
      files.map(([blobId, type, name]) => ({ blobId, type, name, size: 1 })),
      "first",
    ),
    ["named"],
  );
  const events = [
    ["out", "publish"],
    ["back", undefined],
    ["out", "publish"],
    ["meeting", "request"],
  ].map(([uid, method]) => ({ uid, method, start: "2099-01-05T09:00:00" }));
  assert.deepEqual(
    published.publishedEvents(events).map(({ uid }) => uid),
    ["out", "back"],
  );
});

test("a forwarded invitation is answered with the default address, unless nobody else organises it", () => {
  const identities = [
    { calendarAddress: "mailto:alias@example.test" },
    { calendarAddress: "mailto:anna@example.test", isDefault: true },
  ];
  const cases = [
    ["mailto:dora@stranger.invalid", "mailto:anna@example.test"],
    ["mailto:Alias@example.test", undefined],
    [undefined, undefined],
  ];
  for (const [organizerCalendarAddress, expected] of cases)
    assert.equal(
      forwarded.uninvitedAttendee({ organizerCalendarAddress }, identities)?.calendarAddress,
      expected,
    );
});
