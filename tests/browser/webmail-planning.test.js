// The calendar of the webmail, as anna in Berlin and bob in New York. Needs admin, and a room `pine` that is shown as "Pine room".
import assert from "node:assert/strict";
import { after, before } from "node:test";
import { gzipSync } from "node:zlib";

import { assertAccessible, assertFits, launch, PHONE, shot } from "./browser.js";
import { api } from "./console.js";
import { newUser } from "./new-users.js";
import { assertAccessibleInBoth, futureMonday, HOSTILE, person, URL } from "./planning.js";
import { hold, preloaded, until } from "./reading.js";
import { expect, scenario } from "./scenario.js";
import { becomes, eventually } from "./waiting.js";

const BERLIN = "Europe/Berlin";

let browser;
before(async () => { browser = await launch(); });
after(() => browser?.close());

async function newPerson(name, path) {
  await newUser(name);
  return person(browser, name, name === "bob" ? "America/New_York" : BERLIN, { path });
}

const events = (who, title) => who.page.locator(`[data-key]:has(b:text-is("${title}"))`);
const stored = (who, title) => who.find("CalendarEvent", { title });

/** "23 09:00–10:00" for each date that is shown. */
async function dates(who, title) {
  const labels = await events(who, title).evaluateAll((all) => all.map((one) => one.ariaLabel));
  return labels.map((label) => /^(?=.*?(\d+) \w+ \d{4}).*?([\d:]+)\s*–\s*([\d:]+)/.exec(label)).map(([, day, from, to]) => `${day} ${from.padStart(5, "0")}–${to.padStart(5, "0")}`);
}

async function show(who, view, day) {
  await who.go(`/calendar/${view}/${day}`);
  if (view !== "list") await who.page.locator(`[data-cells="${view === "month" ? "days" : "hours"}"] [data-day="${day}"]`).waitFor();
  await who.page.locator('.cal-area[aria-busy="false"]').waitFor();
}

async function add(who, ...all) {
  const [{ id }] = await who.folders("Calendar");
  const whole = (event) => ({ calendarIds: { [id]: true }, duration: "PT1H", ...(!event.showWithoutTime && { timeZone: BERLIN }), ...event });
  await who.jmap("CalendarEvent/set", { create: Object.fromEntries(all.map((event, at) => [`e${at}`, whole(event)])) });
}

async function point({ page }, day, hour) {
  const box = await page.locator(`.cal-column[data-day="${day}"]`).boundingBox();
  return [box.x + box.width / 2, box.y + (box.height * hour) / 24];
}

async function drag({ page }, from, to) {
  await page.mouse.move(...from);
  await page.mouse.down();
  await page.mouse.move(...to, { steps: 3 });
  await page.mouse.up();
}

async function choose(who, scope, action = "Continue") {
  await who.dialog.getByRole("radio", { name: scope, exact: true }).check();
  await who.button(action, who.dialog).click();
}

scenario("opening the calendar loads at most 80 KB", async (t) => {
  const anna = await newPerson("anna");
  const { page } = anna;
  await preloaded(page);
  const sizes = [];
  const weigh = async (request) => gzipSync(await (await request.response()).body(), { level: 9 }).length;
  const count = (request) => /\.(js|css)$/.test(request.url()) && sizes.push(weigh(request));
  page.on("request", count);
  await show(anna, "week", "2026-03-16");
  page.off("request", count);
  const bytes = (await Promise.all(sizes)).reduce((sum, size) => sum + size, 0);
  t.diagnostic(`${bytes} bytes in ${sizes.length} files`);
  assert.ok(bytes > 20_000 && bytes <= 80_000, `${bytes} bytes`);
});

scenario("a weekly meeting keeps its hour when the clocks change, and its dates move alone, from one on, or all", async () => {
  const anna = await newPerson("anna");
  const { page, dialog, button, told } = anna;
  await show(anna, "week", "2026-03-16");
  await page.mouse.click(...(await point(anna, "2026-03-16", 9.2)));
  await dialog.getByLabel("Title").fill("Stand-up");
  await dialog.getByLabel("Repeat").selectOption("Weekly");
  await dialog.getByLabel("End of the series").selectOption("After a number of occurrences");
  await dialog.getByLabel("Number of occurrences").fill("6");
  await dialog.getByText("Weekly on Monday, 6 times").waitFor();
  await button("Remove 15 minutes before").click();
  await dialog.getByLabel("Reminders").selectOption("30 minutes before");
  await told("saved", () => button("Save").click());
  await eventually(async () => {
    const [series] = await stored(anna, "Stand-up");
    assert.deepEqual([series.start, series.timeZone, Object.values(series.alerts)[0].trigger.offset], ["2026-03-16T09:00:00", BERLIN, "-PT30M"]);
  });

  await show(anna, "week", "2026-03-23");
  await page.getByRole("button", { name: "Sun 29 23 hours" }).waitFor();
  await drag(anna, await point(anna, "2026-03-23", 9.5), await point(anna, "2026-03-24", 11.5));
  await told("moved", () => choose(anna, "This event"));
  const all = async () => { await show(anna, "list", "2026-03-16"); return dates(anna, "Stand-up"); };
  await becomes(all, ["16 09:00–10:00", "24 11:00–12:00", "30 09:00–10:00", "6 09:00–10:00", "13 09:00–10:00"]);

  await events(anna, "Stand-up").nth(2).click();
  await button("Delete", dialog).click();
  await told("deleted", () => choose(anna, "This event", "Delete"));
  await events(anna, "Stand-up").first().click();
  await button("Move", dialog).click();
  await page.getByRole("menuitem", { name: "A day later" }).click();
  await told("moved", () => choose(anna, "All events"));
  // the date that was moved stays where it is, and the one that was deleted stays away
  await becomes(all, ["17 09:00–10:00", "24 11:00–12:00", "7 09:00–10:00", "14 09:00–10:00"]);

  await events(anna, "Stand-up").nth(2).click();
  await dialog.getByText("Weekly on Tuesday, 6 times").waitFor();
  await button("Edit", dialog).click();
  await choose(anna, "This and following events");
  await dialog.getByText("Weekly on Tuesday, 3 times").waitFor();
  await dialog.getByLabel("Start time").fill("14:00");
  await told("saved", () => button("Save").click());
  await becomes(all, ["17 09:00–10:00", "24 11:00–12:00", "7 14:00–15:00", "14 14:00–15:00"]);
  await button("Undo").click();
  await becomes(all, ["17 09:00–10:00", "24 11:00–12:00", "7 09:00–10:00", "14 09:00–10:00"]);
  await becomes(async () => (await stored(anna, "Stand-up")).map(({ recurrenceRule }) => recurrenceRule.count), [6]);
});

scenario("events are made, stretched and moved by dragging, and all that by keys alone", async () => {
  const anna = await newPerson("anna");
  const { page, dialog, button, told } = anna;
  const { keyboard } = page;
  await show(anna, "week", "2026-02-02");
  await drag(anna, await point(anna, "2026-02-03", 10.1), await point(anna, "2026-02-03", 11.4));
  await dialog.getByLabel("Title").fill("Workshop");
  await told("saved", () => button("Save").click());
  await becomes(() => dates(anna, "Workshop"), ["3 10:00–11:30"]);
  await told("moved", async () => drag(anna, await point(anna, "2026-02-03", 11.43), await point(anna, "2026-02-03", 12.93)));
  await becomes(async () => (await stored(anna, "Workshop"))[0].duration, "PT3H");
  await keyboard.press("z");
  await becomes(() => dates(anna, "Workshop"), ["3 10:00–11:30"]);

  // a change that is refused comes back
  await page.route("**/jmap/api", (route) => (route.request().postData().includes("CalendarEvent/set") ? route.fulfill({ status: 502 }) : route.fallback()));
  await told("502", async () => drag(anna, await point(anna, "2026-02-03", 10.5), await point(anna, "2026-02-05", 10.5)));
  await becomes(() => dates(anna, "Workshop"), ["3 10:00–11:30"]);
  await page.unroute("**/jmap/api");

  await keyboard.press("j");
  await page.getByRole("heading", { name: /^9\s*–\s*15 February 2026/ }).waitFor();
  await keyboard.press("n");
  await dialog.getByLabel("Title").and(page.locator(":focus")).waitFor();
  await keyboard.type("Review");
  await keyboard.press("Escape");
  await button("Keep editing").press("Enter");
  await told("saved", () => dialog.getByLabel("Title").press("Enter"));
  await events(anna, "Review").waitFor();
  const focused = () => page.evaluate(() => document.activeElement.ariaLabel ?? "");
  for (let stops = 0; !(await focused()).startsWith("Review"); stops++) {
    assert.ok(stops < 50, "Tab does not lead to the event");
    await keyboard.press("Tab");
  }
  for (const key of ["Shift+ArrowRight", "Shift+ArrowDown", "Shift+ArrowDown", "Control+Shift+ArrowDown"]) await keyboard.press(key);
  await page.getByRole("status").filter({ hasText: /10 February 2026, 0?9:30\s*–\s*10:45\. Enter saves/ }).waitFor();
  await told("moved", () => keyboard.press("Enter"));
  await becomes(async () => (await stored(anna, "Review")).map(({ start, duration }) => [start, duration]), [["2026-02-10T09:30:00", "PT1H15M"]]);
  await expect.poll(focused).toMatch(/^Review, .*, Tuesday/);
  await told("deleted", () => keyboard.press("Delete"));
  await becomes(() => stored(anna, "Review"), []);
  await keyboard.press("z");
  await becomes(() => dates(anna, "Review"), ["10 09:30–10:45"]);
});

scenario("a colleague and a room are invited at a time that all have, and the colleague answers", async () => {
  const anna = await newPerson("anna");
  const bob = await newPerson("bob");
  const { page, dialog, button, told } = anna;
  const day = futureMonday();
  await add(bob, { title: "Dentist", start: `${day}T09:00:00`, duration: "PT2H" }, { title: "Reading", start: `${day}T15:00:00` });
  await show(anna, "week", day);
  await button("New event").click();
  await dialog.getByLabel("Title").fill("Budget");
  await dialog.getByRole("combobox", { name: "Invite" }).fill("nobody");
  // The event is not saved while a guest has been typed but not selected.
  await button("Save").click();
  await dialog.locator("input:invalid:focus").waitFor();
  await dialog.getByRole("combobox", { name: "Invite" }).fill("bo");
  await dialog.getByRole("option", { name: /Bob Example/ }).waitFor();
  await page.keyboard.press("Enter");
  await dialog.getByRole("combobox", { name: "Room or equipment" }).click();
  await dialog.getByRole("option", { name: /Pine room/ }).click();
  await dialog.getByText("Unavailable: Bob Example").waitFor();
  await dialog.getByRole("img", { name: "Pine room: free" }).waitFor();
  await dialog.getByRole("img", { name: "Anna Example: free" }).waitFor();
  assert.doesNotMatch(await dialog.innerHTML(), /Dentist/);
  await button("Next free time").click();
  await dialog.getByText("Everyone is available.").waitFor();
  await expect(dialog.getByLabel("Start time")).toHaveValue("11:00");
  await anna.clear();
  await shot(page, "webmail-calendar-invite");
  await assertAccessibleInBoth(page);
  await told("Invitations sent", () => button("Save and send").click());
  await events(anna, "Budget").click();
  const standing = (name, answer) => dialog.getByRole("listitem").filter({ hasText: name }).getByText(answer, { exact: true }).waitFor();
  await standing("Pine room", "accepted");
  await standing("Bob Example", "no response");

  await add(bob, { title: "Call with Lisbon", start: `${day}T11:30:00` });
  await bob.go("/");
  await bob.page.getByRole("main").getByText(/Budget/).first().click();
  const invitation = bob.page.getByRole("region", { name: "Invitation" });
  await invitation.getByText(/11:00\s*–\s*12:00 \(Europe\/Berlin\)/).waitFor();
  await invitation.getByText("Pine room").waitFor();
  await invitation.getByText("Conflicts with: Call with Lisbon").waitFor();
  await shot(bob.page, "webmail-invitation");
  await assertAccessible(bob.page);
  await bob.button("Maybe", invitation).click();
  // anna's page hears of it by itself
  await standing("Bob Example", "maybe");
  await bob.button("Show the day").click();
  await events(bob, "Budget").click();
  await expect(bob.button("Accept", bob.dialog)).toBeVisible();
  await expect(bob.button("Move", bob.dialog)).toHaveCount(0);
  await bob.button("Accept", bob.dialog).click();
  await bob.dialog.getByText("15 minutes before").waitFor();
  await standing("Bob Example", "accepted");

  await button("Delete", dialog).click();
  await dialog.getByText("The guests will receive a cancellation.").waitFor();
  await button("Delete", dialog).click();
  await bob.dialog.getByText("This event is cancelled.").waitFor();
});

scenario("an attachment reaches a guest, who responds with a note and proposes a time that the organiser accepts", async () => {
  const anna = await newPerson("anna");
  const bob = await newPerson("bob");
  const day = "2098-03-04";
  await add(anna, { title: "Audit", start: `${day}T15:00:00` });
  await show(anna, "day", day);
  await events(anna, "Audit").click();
  await anna.button("Edit", anna.dialog).click();
  await anna.dialog.getByRole("combobox", { name: "Invite" }).fill("bo");
  await anna.dialog.getByRole("option", { name: /Bob Example/ }).click();
  await anna.dialog.locator('input[type="file"]').setInputFiles({ name: "agenda.txt", mimeType: "text/plain", buffer: Buffer.from("Figures") });
  await anna.button("Remove agenda.txt").waitFor();
  await anna.button("Attach files").waitFor();
  await anna.told("saved", () => anna.button("Save and send").click());

  await bob.go("/");
  await bob.page.getByRole("main").getByText("Invitation: Audit").first().click();
  const invitation = bob.page.getByRole("region", { name: "Invitation" });
  const href = await invitation.getByRole("link", { name: "agenda.txt" }).getAttribute("href");
  assert.equal(await (await bob.context.request.get(URL + href)).text(), "Figures");
  await invitation.getByLabel("Note to the organiser").fill(HOSTILE);
  await bob.button("Maybe", invitation).click();
  await invitation.getByRole("button", { name: "Maybe", pressed: true }).waitFor();
  await events(anna, "Audit").click();
  await anna.dialog.getByRole("listitem").filter({ hasText: "Bob Example" }).getByText(HOSTILE).waitFor();
  await anna.page.keyboard.press("Escape");

  await bob.button("Propose a new time").click();
  await bob.dialog.getByLabel("Start time").fill("11:00");
  await bob.told("Proposal sent", () => bob.button("Send proposal").click());
  await anna.go("/");
  await anna.page.getByRole("main").getByText("New time proposed: Audit").first().click();
  await anna.button("Decline proposal").waitFor();
  assert.equal((await stored(anna, "Audit"))[0].start, `${day}T15:00:00`);
  await anna.button("Accept proposal").click();
  await anna.page.getByText("The event takes place at the proposed time.").waitFor();
  await eventually(async () => {
    const [{ start, links }] = await stored(anna, "Audit");
    assert.deepEqual([start, Object.values(links).map(({ title }) => title)], [`${day}T17:00:00`, ["agenda.txt"]]);
  });
});

scenario("a delegate answers a copy for the owner, with the owner's conflicts and default reminder", async () => {
  const owner = await newUser("anna");
  const anna = await person(browser, "anna", BERLIN, { path: null });
  const bob = await newPerson("bob", null);
  await api("POST", `/users/${owner}/delegates`, { who: "bob@example.test" });
  const [{ id }] = await anna.folders("Calendar");
  const { accountId } = await bob.call("Mailbox/get", { ids: [] });
  await anna.jmap("Calendar/set", { update: { [id]: { shareWith: { [accountId]: { mayWriteAll: true } } } } });
  await anna.jmap("Preferences/set", { update: { singleton: { defaultReminder: "-PT30M" } } });
  await add(anna, { title: "Audit", start: "2099-01-05T16:00:00" });
  const data = ["From: dora@stranger.invalid", "To: anna@example.test", "Subject: Our visit", "MIME-Version: 1.0", "Content-Type: text/calendar; method=REQUEST", "",
    "BEGIN:VCALENDAR", "VERSION:2.0", "METHOD:REQUEST", "BEGIN:VEVENT", "UID:visit", "DTSTAMP:20250101T000000Z", "DTSTART:20990105T150000Z", "DURATION:PT1H",
    "SUMMARY:Visit", "ORGANIZER:mailto:dora@stranger.invalid", "ATTENDEE;RSVP=TRUE:mailto:anna@example.test", "END:VEVENT", "END:VCALENDAR", ""].join("\r\n");
  const uploaded = await bob.context.request.post(`${URL}/jmap/upload/me`, { data, headers: { "X-Posthouse-Request": "1", "Content-Type": "message/rfc822" } });
  const inbox = (await bob.folders("Mailbox")).find(({ role }) => role === "inbox");
  await bob.jmap("Email/import", { emails: { copy: { blobId: (await uploaded.json()).blobId, mailboxIds: { [inbox.id]: true } } } });

  await bob.page.goto(URL);
  await bob.page.getByRole("main").getByText("Our visit").first().click();
  const invitation = bob.page.getByRole("region", { name: "Invitation" });
  await invitation.getByText("Received for Anna Example").waitFor();
  await invitation.getByText("Conflicts with: Audit").waitFor();
  await bob.told("Response sent", () => bob.button("Accept").click());
  const [{ participants, alerts }] = await stored(anna, "Visit");
  assert.equal(Object.values(participants).find(({ calendarAddress }) => calendarAddress === "mailto:anna@example.test").participationStatus, "accepted");
  assert.deepEqual(Object.values(alerts).map(({ trigger }) => trigger.offset), ["-PT30M"]);
  assert.deepEqual(await stored(bob, "Visit"), []);
});

scenario("the invitation of a stranger comes into the calendar only when it is answered", async () => {
  const bob = await newPerson("bob");
  const { page, context, button } = bob;
  const message = ["From: Dora <dora@stranger.invalid>", "To: bob@example.test", "Subject: Our offer", "MIME-Version: 1.0", "Content-Type: text/calendar; method=REQUEST", "",
    "BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", "METHOD:REQUEST", "BEGIN:VEVENT", "UID:offer", "DTSTAMP:20250101T000000Z", "DTSTART:20990105T150000Z", "DTEND:20990105T160000Z",
    `SUMMARY:Offer ${HOSTILE}`, "ORGANIZER:mailto:dora@stranger.invalid", "ATTENDEE;RSVP=TRUE:mailto:bob@example.test", "END:VEVENT", "END:VCALENDAR", ""];
  const receive = async (data, subject) => {
    const uploaded = await context.request.post(`${URL}/jmap/upload/me`, { data, headers: { "X-Posthouse-Request": "1", "Content-Type": "message/rfc822" } });
    const inbox = (await bob.folders("Mailbox")).find(({ role }) => role === "inbox");
    await bob.jmap("Email/import", { emails: { offer: { blobId: (await uploaded.json()).blobId, mailboxIds: { [inbox.id]: true } } } });
    await bob.go("/");
    await page.getByRole("main").getByText(subject).first().click();
  };
  const release = await hold(page, /CalendarEvent\/parse/);
  await receive(message.join("\r\n"), "Our offer");
  await page.locator(".cal-invitation").getByText("Loading the invitation…").waitFor();
  release();
  const invitation = page.getByRole("region", { name: "Invitation" });
  await invitation.getByText(`Offer ${HOSTILE}`).waitFor();
  await invitation.getByText("No conflicts.").waitFor();
  assert.deepEqual(await stored(bob, "Offer"), []);
  await button("Propose a new time").click();
  await bob.dialog.getByRole("img", { name: "bob@example.test: free" }).waitFor();
  await bob.dialog.getByLabel("Start time").fill("08:15");
  await bob.told("Proposal sent", () => button("Send proposal").click());
  await invitation.getByRole("button", { name: "Maybe", pressed: true }).waitFor();
  await button("Accept").click();
  await invitation.getByRole("button", { name: "Accepted", pressed: true }).waitFor();
  await eventually(async () => {
    const [{ participants }] = await stored(bob, "Offer");
    assert.equal(Object.values(participants).find(({ calendarAddress }) => calendarAddress === "mailto:bob@example.test").participationStatus, "accepted");
  });

  const moved = message.join("\r\n").replace("Our offer", "Another day").replaceAll("20990105", "20990107").replace("UID:offer", "UID:offer\r\nSEQUENCE:2");
  await receive(moved, "Another day");
  await invitation.getByText("After the update:").waitFor();
  assert.equal((await stored(bob, "Offer"))[0].start, "2099-01-05T15:00:00");
  await button("Apply the update").click();
  await invitation.getByText("After the update:").waitFor({ state: "detached" });
  await eventually(async () => {
    const [updated] = await stored(bob, "Offer");
    assert.deepEqual([updated.start, updated.sequence], ["2099-01-07T15:00:00", 2]);
    assert.equal(Object.values(updated.participants).find(({ calendarAddress }) => calendarAddress === "mailto:bob@example.test").participationStatus, "needs-action");
  });
});

scenario("a calendar is shared: busy times, then reading, then writing, on the colleague's clock", async () => {
  const anna = await newPerson("anna", "/calendar/week/2026-03-18");
  const bob = await newPerson("bob", null);
  const { page, dialog, button } = anna;
  await button("New calendar").click();
  await dialog.getByLabel("Name").fill("Projects");
  await dialog.getByRole("radio", { name: "Violet" }).check();
  await button("Save").click();
  await button("More actions for Projects").click();
  const { id } = await until(async () => (await anna.folders("Calendar")).find(({ name, color }) => name === "Projects" && color === "#8b46c9"));
  const calendarIds = { [id]: true };
  // New York has summer time already, Berlin not yet
  await add(anna, { calendarIds, title: "Launch", start: "2026-03-18T15:00:00" }, { calendarIds, title: "Doctor", start: "2026-03-19T15:00:00", privacy: "private" });
  await page.getByRole("menuitem", { name: "Share" }).click();
  const shareWith = dialog.getByRole("combobox", { name: "Share with" }).or(dialog.getByRole("textbox", { name: "Share with" }));
  await shareWith.fill("nobody");
  await shareWith.blur();
  await button("Done").click();
  await dialog.getByText("Select an entry from the list or clear this field.").waitFor();
  await shareWith.fill("bob");
  await page.getByRole("option", { name: /Bob Example/ }).click();
  const allow = async (level) => {
    await dialog.getByLabel("Permission for Bob Example").selectOption(level);
    await dialog.locator('[role="list"][aria-busy="false"]').waitFor();
  };
  await allow("busy");
  await bob.page.goto(`${URL}/calendar/week/2026-03-18`);
  await bob.page.getByRole("checkbox", { name: /Projects.*free\/busy only/ }).waitFor();
  await becomes(() => dates(bob, "Busy"), ["18 10:00–11:00", "19 10:00–11:00"]);

  await allow("read");
  await events(bob, "Launch").click();
  await bob.dialog.getByText(/15:00\s*–\s*16:00 \(Europe\/Berlin\)/).waitFor();
  await expect(bob.button("Edit", bob.dialog)).toHaveCount(0);
  await becomes(() => dates(bob, "Busy"), ["19 10:00–11:00"]);
  await allow("write");
  await bob.button("Move", bob.dialog).click();
  await bob.told("moved", () => bob.page.getByRole("menuitem", { name: "Half an hour later" }).click());
  await becomes(async () => (await stored(anna, "Launch")).map(({ start, timeZone }) => [start, timeZone]), [["2026-03-18T15:30:00", BERLIN]]);
  // The checkbox follows the query cache one timer later, and `uncheck` does not wait for the new state.
  await bob.page.getByRole("checkbox", { name: /Projects/, checked: true }).click();
  await bob.page.getByRole("checkbox", { name: /Projects/, checked: false }).waitFor();
  await events(bob, "Launch").waitFor({ state: "detached" });
  await button("Done", dialog).click();
});

scenario("what strangers wrote stays text, and what the editor does not know stays in the event", async () => {
  const anna = await newPerson("anna", "/calendar/week/2026-03-18");
  const { page, dialog, button, told } = anna;
  const rule = "RRULE:FREQ=MONTHLY;BYDAY=MO,TU,WE,TH,FR;BYSETPOS=-1";
  await anna.dav("cal", "odd.ics", ["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", "BEGIN:VEVENT", "UID:odd", "DTSTAMP:20250101T000000Z", "DTSTART:20250131T100000Z",
    "DTEND:20250131T110000Z", `${rule};COUNT=3`, `SUMMARY:Payday ${HOSTILE}`, `LOCATION:${HOSTILE}`, `DESCRIPTION:${HOSTILE} javascript:alert(3) https://example.test/agenda.`,
    `X-ALT-DESC;FMTTYPE=text/html:${HOSTILE}`, "CONFERENCE;VALUE=URI:javascript:alert(4)", "COLOR:url(https://stranger.invalid/y)", "X-PHONE:kept", "END:VEVENT", "END:VCALENDAR"]);
  await page.getByRole("searchbox", { name: "Search events" }).fill("payday");
  await page.locator("[data-key]").filter({ hasText: "Payday" }).click();
  await dialog.getByRole("heading", { name: `Payday ${HOSTILE}` }).waitFor();
  await dialog.getByText("javascript:alert(4)").waitFor();
  await expect(page.locator("main img, main script, [role=dialog] :is(img, script)")).toHaveCount(0);
  await becomes(() => dialog.locator("a").evaluateAll((all) => [...new Set(all.map(({ href }) => href))]), ["https://stranger.invalid/x", "https://example.test/agenda"]);
  await button("Edit", dialog).click();
  await expect(dialog.getByLabel("Repeat")).toHaveValue("kept");
  await dialog.getByLabel("Location").fill("Office");
  await told("saved", () => button("Save").click());
  await eventually(async () => {
    const file = await anna.dav("cal", "odd.ics");
    for (const line of ["LOCATION:Office", rule, "X-PHONE:kept", "DTSTART:20250131T100000Z"]) assert.ok(file.includes(line), `${line} is not in ${file}`);
  });
});

scenario("a full week and month are laid out, at a desk and on a phone, with the first day and the zone that were chosen", async () => {
  const anna = await newPerson("anna");
  const { page, dialog, button } = anna;
  const { id } = (await anna.jmap("Calendar/set", { create: { projects: { name: "Projects", color: "#8b46c9" } } })).created.projects;
  const on = (day, time, title, duration = "PT1H", more = {}) => ({ title, start: `2026-06-${day}T${time}:00`, duration, ...more });
  const project = { calendarIds: { [id]: true } };
  await add(anna, on("08", "09:00", "Team meeting", "PT1H30M", { locations: { 1: { name: "Pine room" } } }), on("08", "13:00", "Lunch with Chen"),
    on("09", "10:00", "Design review", "PT2H", project), on("09", "11:00", "Interview", "PT1H30M"), on("09", "14:00", "Call Lisbon", "PT30M"), on("09", "16:00", "Figures"),
    on("09", "17:30", "Choir", "PT1H30M", { privacy: "private" }), on("10", "00:00", "Trade fair", "P3D", { showWithoutTime: true, ...project }), on("10", "08:00", "Train to Hanover", "PT2H"),
    on("11", "12:00", "Customers at the stand", "PT4H", project), on("12", "22:00", "Night train", "PT10H"), on("12", "00:00", "Bob's birthday", "P1D", { showWithoutTime: true }));
  await show(anna, "week", "2026-06-10");
  const box = (title) => events(anna, title).boundingBox();
  await eventually(async () => {
    const [review, interview, fair, column] = [await box("Design review"), await box("Interview"), await box("Trade fair"), await page.locator(".cal-column").first().boundingBox()];
    assert.ok(review.x + review.width <= interview.x + 1, "events at the same time cover each other");
    assert.equal(Math.round(fair.width / column.width), 3);
  });
  await expect(events(anna, "Night train")).toHaveCount(2);
  await anna.clear();
  await shot(page, "webmail-calendar");
  await assertAccessibleInBoth(page);

  await show(anna, "month", "2026-06-10");
  const centre = async (day) => { const { x, y, width, height } = await page.locator(`[data-day="${day}"]`).boundingBox(); return [x + width / 2, y + height / 2]; };
  const lunch = await box("Lunch with Chen");
  await anna.told("moved", async () => drag(anna, [lunch.x + 30, lunch.y + 10], await centre("2026-06-17")));
  await becomes(async () => (await stored(anna, "Lunch with Chen"))[0].start, "2026-06-17T13:00:00");
  await shot(page, "webmail-calendar-month");
  await assertAccessible(page);

  await anna.jmap("Preferences/set", { update: { singleton: { firstDay: 7, timeZone: "Asia/Tokyo" } } });
  await page.setViewportSize(PHONE);
  await page.goto(`${URL}/calendar/week/2026-06-10`);
  await becomes(() => dates(anna, "Team meeting"), ["8 16:00–17:30"]);
  await expect(page.locator(".cal-column").first()).toHaveAttribute("data-day", "2026-06-07");
  for (const view of ["month", "list", "day"]) {
    await show(anna, view, "2026-06-09");
    await assertFits(page);
    await shot(page, `webmail-calendar-phone-${view}`);
  }
  await assertAccessible(page);
  await events(anna, "Design review").click();
  await button("Edit", dialog).click();
  await dialog.getByLabel("Title").waitFor();
  await eventually(async () => assert.ok(await dialog.evaluate((one) => one.scrollWidth <= one.clientWidth), "the editor is wider than a phone"));
  await shot(page, "webmail-calendar-phone-editor");
  await button("Cancel").click();
});

scenario("a shared calendar whose store is unreachable is reported as unavailable", async () => {
  const anna = await newPerson("anna", null);
  const bob = await newPerson("bob", null);
  const { accountId: owner, list: [{ id }] } = await anna.jmap("Calendar/get", { ids: null });
  const { accountId } = await bob.call("Mailbox/get", { ids: [] });
  await anna.jmap("Calendar/set", { update: { [id]: { shareWith: { [accountId]: { mayReadItems: true } } } } });
  await bob.page.route("**/jmap/api", async (route) => {
    if (!route.request().postData().includes("Calendar/get")) return route.fallback();
    const json = await (await route.fetch()).json();
    json.methodResponses = json.methodResponses.map(([name, answer, call]) => (answer.accountId === owner ? ["error", { type: "serverUnavailable" }, call] : [name, answer, call]));
    return route.fulfill({ json });
  });
  await bob.page.goto(`${URL}/calendar`);
  await expect(bob.page.getByRole("navigation", { name: "Calendars" })).toContainText(/The items shared by anna.* are temporarily unavailable/i);
});
