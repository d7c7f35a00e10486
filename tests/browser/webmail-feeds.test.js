// Internet calendars of a user and of a domain. Every URL leads to this file's mock on loopback.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, before } from "node:test";

import { assertAccessible, assertFits, launch, need, shot } from "./browser.js";
import { api, openConsole, overrideSetting } from "./console.js";
import { newUser } from "./new-users.js";
import { HOSTILE, person, URL } from "./planning.js";
import { defer, expect, scenario } from "./scenario.js";

const NETWORKS = "calendar.internet_calendar_networks";
const SECRET = "token-4711";
const MONTH = "/calendar/month/2030-05-01";
const PHONE = { width: 390, height: 760 };
const REFUSED = /status of 422/;

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

function calendarFile(titles) {
  const events = titles.flatMap((title, index) => [
    "BEGIN:VEVENT",
    `DTSTART;VALUE=DATE:2030050${index + 1}`,
    `SUMMARY:${title}`,
    "END:VEVENT",
  ]);
  return ["BEGIN:VCALENDAR", "VERSION:2.0", ...events, "END:VCALENDAR", ""].join("\r\n");
}

/** Starts a publisher, whose `status` and `titles` a scenario can change. */
async function publisher(...titles) {
  const state = { status: 200, titles, requests: 0 };
  const server = createServer((_, response) => {
    state.requests += 1;
    response.writeHead(state.status).end(calendarFile(state.titles));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  defer(() => server.close());
  state.url = `http://127.0.0.1:${server.address().port}/${SECRET}/holidays.ics`;
  return state;
}

async function newPerson(name, options) {
  const id = await newUser(name);
  return {
    id,
    name,
    ...(await person(browser, name, "Europe/Berlin", { path: MONTH, ...options })),
  };
}

/** Sends a request as a phone or a Mac does. */
function client(who, method, path, data, headers) {
  const Authorization = `Basic ${btoa(`${who.name}:${need("POSTHOUSE_PASSWORD")}`)}`;
  const options = {
    method,
    data,
    headers: { Authorization, "Content-Type": "text/xml", ...headers },
  };
  return who.context.request.fetch(URL + path, options);
}

async function assertReadOnlyInCalDav(who, name) {
  const query = `<propfind xmlns="DAV:"><prop><displayname/><current-user-privilege-set/></prop></propfind>`;
  const home = await client(who, "PROPFIND", `/dav/cal/${who.id}/`, query, { Depth: "1" });
  const responses = (await home.text()).split(/<\/\w*:?response>/);
  const writes = /<\w*:?(write|write-content|bind|unbind)\s*\/>/;
  assert.match(
    responses.find((one) => one.includes(">Calendar<")),
    writes,
  );
  const listed = responses.find((one) => one.includes(`>${name}<`));
  assert.doesNotMatch(listed, writes);
  const path = /href>([^<]+)/.exec(listed)[1];
  const event = calendarFile(["Mine"]).replace("SUMMARY", "UID:mine\r\nSUMMARY");
  const put = await client(who, "PUT", `${path}new.ics`, event, {
    "Content-Type": "text/calendar",
  });
  assert.equal(put.status(), 403);
}

async function assertReadOnlyInEws(who, name, root) {
  const request = `<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/"
    xmlns:t="http://schemas.microsoft.com/exchange/services/2006/types"><s:Body>
    <FindFolder xmlns="http://schemas.microsoft.com/exchange/services/2006/messages" Traversal="Deep">
    <FolderShape><t:BaseShape>AllProperties</t:BaseShape></FolderShape>
    <ParentFolderIds><t:DistinguishedFolderId Id="${root}"/></ParentFolderIds>
    </FindFolder></s:Body></s:Envelope>`;
  const folders = await (await client(who, "POST", "/EWS/Exchange.asmx", request)).text();
  const listed = folders.split("</t:CalendarFolder>").find((one) => one.includes(`>${name}<`));
  assert.match(listed.slice(listed.indexOf(`>${name}<`)), /CreateContents>false/);
}

async function assertListedInActiveSync(who, name) {
  const path = `/Microsoft-Server-ActiveSync?Cmd=FolderSync&User=${who.name}&DeviceId=feeds1&DeviceType=Test`;
  // This is a FolderSync request with the SyncKey 0.
  const request = Buffer.from([3, 1, 0x6a, 0, 0, 7, 0x56, 0x52, 3, 0x30, 0, 1, 1]);
  const headers = {
    "Content-Type": "application/vnd.ms-sync.wbxml",
    "MS-ASProtocolVersion": "14.1",
  };
  const folders = await (await client(who, "POST", path, request, headers)).text();
  assert.ok(folders.includes(name), JSON.stringify(folders));
}

scenario("a user subscribes to a calendar, refreshes it and unsubscribes", async () => {
  const feed = await publisher("May Day", HOSTILE);
  const anna = await newPerson("anna");
  const { page, dialog, button } = anna;
  const events = page.getByRole("region", { name: "Events" });
  const side = page.getByRole("navigation", { name: "Calendars" });
  const choose = async (item) => {
    await button("More actions for Holidays").click();
    await page.getByRole("menuitem", { name: item }).click();
  };
  anna.expected.push(REFUSED);

  await button("Subscribe to a calendar").click();
  await dialog.getByLabel("URL").fill(feed.url);
  await dialog.getByLabel("Name").fill("Holidays");
  await dialog.getByRole("radio", { name: "Green" }).check();
  await button("Subscribe").click();
  await expect(dialog.getByRole("alert")).toContainText("An administrator can allow this network.");
  assert.equal(feed.requests, 0);
  await assertAccessible(page);
  await shot(page, "feeds-subscribe");

  await overrideSetting(NETWORKS, "127.0.0.1");
  await dialog.getByLabel("Name").press("Enter");
  await expect(dialog).toBeHidden();
  await expect(events).toContainText(HOSTILE);
  await events.getByText("May Day").click();
  await expect(dialog).toContainText("Holidays");
  await expect(button("Edit", dialog)).toBeHidden();
  await page.keyboard.press("Escape");

  const stored = (await anna.folders("Calendar")).find(({ name }) => name === "Holidays");
  assert.deepEqual(
    [
      stored.color,
      stored.includeInAvailability,
      stored.myRights.mayWriteAll,
      stored.myRights.mayDelete,
    ],
    ["#3d8b27", "none", false, true],
  );
  const event = { calendarIds: { [stored.id]: true }, title: "Mine", start: "2030-05-09T10:00:00" };
  await assert.rejects(anna.jmap("CalendarEvent/set", { create: { event } }), /forbidden/);
  await assertReadOnlyInCalDav(anna, "Holidays");
  await assertReadOnlyInEws(anna, "Holidays", "msgfolderroot");
  await assertListedInActiveSync(anna, "Holidays");

  feed.status = 404;
  await choose("Status and refresh");
  await button("Refresh now").click();
  await expect(dialog.getByRole("alert")).toContainText("There is no calendar at this URL.");
  await expect(side).toContainText("Refresh failed");
  await expect(events).toContainText("May Day");
  await assertAccessible(page);
  await shot(page, "feeds-status");

  Object.assign(feed, { status: 200, titles: ["Labour Day"] });
  await button("Refresh now").click();
  await expect(events).toContainText("Labour Day");
  await expect(events).not.toContainText("May Day");
  await expect(side).not.toContainText("Refresh failed");
  await button("Done").click();

  await choose("Unsubscribe");
  await button("Unsubscribe", dialog).click();
  await expect(side).not.toContainText("Holidays");
  await expect(events).not.toContainText("Labour Day");
});

scenario("a delegate sees the events, but cannot change them or learn the URL", async () => {
  await overrideSetting(NETWORKS, "127.0.0.1");
  const feed = await publisher("Cup final");
  const annaId = await newUser("anna");
  const bob = await newPerson("bob", { path: null });
  const { id } = await api("POST", `/users/${annaId}/internet-calendars`, {
    url: feed.url,
    name: "Cup",
  });
  await api("POST", `/users/${annaId}/delegates`, { who: "bob@example.test" });
  await api("POST", `/users/${annaId}/folders/${id}/shares`, {
    who: "bob@example.test",
    access: "own",
  });
  await bob.page.goto(URL + MONTH);
  await expect(bob.page.getByRole("region", { name: "Events" })).toContainText("Cup final");
  await expect(bob.page.getByRole("navigation", { name: "Calendars" })).toContainText("read only");
  await assertReadOnlyInCalDav(bob, "Cup (Anna Example)");

  const asBob = (path) => bob.context.request.get(`${URL}/api/v1${path}`);
  assert.equal((await asBob(`/users/${annaId}/internet-calendars`)).status(), 403);
  assert.deepEqual(await (await asBob("/session/internet-calendars")).json(), []);
  const seen = JSON.stringify([
    await api("GET", `/users/${annaId}/internet-calendars`),
    await api("GET", "/audit"),
  ]);
  assert.match(seen, /subscribed to the Internet calendar Cup/);
  assert.ok(!seen.includes(SECRET));
});

scenario("an administrator subscribes the domain, and a new user sees it on a phone", async () => {
  await overrideSetting(NETWORKS, "127.0.0.1");
  const feed = await publisher("Works holiday");
  const [domain] = await api("GET", "/domains");
  await api("POST", `/domains/${domain.id}/public-folders`);
  const { page } = await openConsole(browser, { path: "/public-folders", title: "Public folders" });
  const dialog = page.getByRole("dialog");
  await page.getByRole("button", { name: "Subscribe to a calendar" }).click();
  await dialog.getByLabel("URL").fill(feed.url);
  await dialog.getByLabel("Name").fill("Company days");
  await dialog.getByRole("button", { name: "Subscribe" }).click();
  const table = page.getByRole("table", { name: "Internet calendars" });
  await expect(table).toContainText("Up to date");
  feed.status = 503;
  await table.getByRole("button", { name: "Refresh now" }).click();
  await expect(table).toContainText("responded with status 503");
  await assertAccessible(page);
  await shot(page, "feeds-console");

  const chen = await newPerson("chen", { viewport: PHONE, path: "/calendar/list/2030-05-01" });
  const events = chen.page.getByRole("region", { name: "Events" });
  await expect(events).toContainText("Works holiday");
  await assertReadOnlyInCalDav(chen, "Company days");
  await assertReadOnlyInEws(chen, "Company days", "publicfoldersroot");
  await assertListedInActiveSync(chen, "Company days");
  await chen.button("Calendars").click();
  await expect(chen.dialog).toContainText("Company days");
  await shot(chen.page, "feeds-phone-list");
  await chen.button("Subscribe to a calendar").click();
  await expect(chen.dialog.getByLabel("URL")).toBeFocused();
  await assertFits(chen.page);
  await shot(chen.page, "feeds-phone-subscribe");

  await table.getByRole("button", { name: "Unsubscribe" }).click();
  await dialog.getByRole("button", { name: "Unsubscribe" }).click();
  await expect(table).toBeHidden();
});
