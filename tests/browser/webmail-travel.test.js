// A traveller's phone without a network and on a stalled one. bob travels: he is the delegate of
// anna and a member of the shared mailbox support.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { after, before } from "node:test";

import { assertAccessible, assertFits, launch, need, shot } from "./browser.js";
import { api } from "./console.js";
import { picture } from "./letters.js";
import { newUser } from "./new-users.js";
import { person } from "./planning.js";
import { reader, until, URL } from "./reading.js";
import { defer, expect, scenario, step } from "./scenario.js";
import { startStallingProxy } from "./stalling-proxy.js";

const PHONE = { viewport: { width: 390, height: 780 }, hasTouch: true, isMobile: true };
const STORED = /^Showing data stored on .* Changes need a connection\.$/;
const NOT_STORED = "You are offline, and this is not stored in your browser.";
const REFUSED = "The change was not saved because the server is not responding.";

const dayIn = (days) => new Date(Date.now() + days * 86_400_000).toISOString().slice(0, 10);
const [SOON, VIEWED, NOT_VIEWED] = [10, 200, 400].map(dayIn);
const PASS = Buffer.from(picture(240, 120, [0, 0, 120], [0, 200, 200]));
const LOGO = Buffer.from(picture(40, 20, [200, 0, 0], [250, 200, 0]));
const BOOKING = {
  subject: "Your flight",
  id: "flight",
  html: '<p>Gate 12</p><img src="cid:logo" alt="Airline">',
  files: [
    { name: "logo.png", type: "image/png", bytes: LOGO, cid: "logo" },
    { name: "Boarding pass.png", type: "image/png", bytes: PASS },
    { name: "Wallet.pkpass", type: "application/vnd.apple.pkpass", bytes: "wallet" },
    { name: "Terms.txt", type: "text/plain", bytes: "terms" },
  ],
};
const INVITATION = [
  "BEGIN:VCALENDAR",
  "VERSION:2.0",
  "PRODID:test",
  "METHOD:REQUEST",
  "BEGIN:VEVENT",
  "UID:dinner",
  "DTSTAMP:20250101T000000Z",
  "DTSTART:20300305T100000Z",
  "DURATION:PT2H",
  "SUMMARY:Dinner",
  "ORGANIZER:mailto:carla@paper.example",
  "ATTENDEE:mailto:bob@example.test",
  "END:VEVENT",
  "END:VCALENDAR",
  "",
].join("\r\n");

let browser;
before(async () => {
  browser = await launch(["--ignore-certificate-errors"]);
});
after(() => browser?.close());

/** A user with a working connection, who prepares and checks data on the server. */
async function atDesk(name) {
  const user = await person(browser, name, "Europe/Berlin", { path: null });
  const { accountId, list } = await user.jmap("Calendar/get", { ids: null });
  return { ...user, accountId, calendarId: list[0].id };
}

function addEvent(user, title, day, { accountId, calendarId, ...more } = {}) {
  const calendarIds = { [calendarId ?? user.calendarId]: true };
  const timing = { start: `${day}T10:00:00`, duration: "PT1H", timeZone: "Asia/Tokyo" };
  const create = { event: { calendarIds, title, ...timing, ...more } };
  return user.jmap("CalendarEvent/set", { accountId: accountId ?? user.accountId, create });
}

async function addContact(user) {
  const book = (await user.folders("AddressBook")).find(({ isDefault }) => isDefault);
  const card = {
    addressBookIds: { [book.id]: true },
    name: { full: "Keiko Satō" },
    emails: { work: { address: "keiko@hotel.example" } },
    phones: { work: { number: "+81 3 5555 0100" } },
  };
  await user.jmap("ContactCard/set", { create: { card } });
}

const share = (owner, calendarId, user, rights) =>
  owner.jmap("Calendar/set", {
    update: { [calendarId]: { shareWith: rights && { [user.accountId]: rights } } },
  });

/** Signs in on the phone. `disconnect` takes "no network" or "a stalled connection". */
async function onPhone(name, options) {
  const { proxy, stall, cut, resume } = await startStallingProxy();
  const all = { ...PHONE, serviceWorkers: "allow", timezoneId: "Asia/Tokyo", proxy, ...options };
  const phone = await reader(browser, name, all);
  const { page, context } = phone;
  phone.expected.push(/Failed to load resource: net::ERR_/);
  page.on("dialog", (dialog) => void dialog.accept());
  const stored = () => storedText(page);
  return {
    ...phone,
    stored,
    event: (title) => page.locator(`[data-key]:has(b:text-is("${title}"))`),
    showDay: (day) => page.goto(`${URL}/calendar/day/${day}`),
    hasStored: (...texts) =>
      until(async () => {
        const text = await stored();
        return texts.every((one) => text.includes(one));
      }),
    async disconnect(condition) {
      if (condition === "a stalled connection") return void stall();
      cut();
      await context.setOffline(true);
    },
    async reconnect() {
      resume();
      await context.setOffline(false);
    },
  };
}

/** Returns the addresses and the contents of everything in the caches of users' data. */
const storedText = (page) =>
  page.evaluate(async () => {
    const texts = [];
    for (const cacheName of await caches.keys()) {
      if (!/^posthouse-(records|mail)-/.test(cacheName)) continue;
      for (const request of await (await caches.open(cacheName)).keys()) {
        texts.push(request.url, await (await caches.match(request, { cacheName }))?.text());
      }
    }
    return texts.join("\n");
  });

async function checkLayout(page, name) {
  await assertAccessible(page);
  await assertFits(page);
  await shot(page, `travel-${name.replaceAll(" ", "-")}`);
}

async function download(page, name) {
  const started = page.waitForEvent("download");
  await page.getByRole("link", { name: new RegExp(`^${name}`) }).tap();
  return readFile(await (await started).path(), "utf8");
}

for (const condition of ["no network", "a stalled connection"]) {
  scenario(`calendars and contacts are read with ${condition}`, async () => {
    await Promise.all([newUser("anna"), newUser("bob")]);
    const fields = { name: "support", display_name: "Example Support", members: ["bob"] };
    const support = await api("POST", "/shared-mailboxes", fields);
    defer(() => api("DELETE", `/users/${support.id}?remove_mailbox=true`));
    const [anna, bob] = [await atDesk("anna"), await atDesk("bob")];
    await share(anna, anna.calendarId, bob, { mayWriteAll: true });
    const accountId = `a${support.id.replaceAll("-", "")}`;
    const [shifts] = (await bob.jmap("Calendar/get", { accountId, ids: null })).list;
    await addEvent(anna, "Board", SOON);
    await addEvent(bob, "Shift", SOON, { accountId, calendarId: shifts.id });
    await addEvent(bob, "Fair", SOON, { locations: { hall: { name: "Hall 4" } } });
    await addEvent(bob, "Holiday", VIEWED);
    await addContact(bob);

    const phone = await onPhone("bob");
    const { page } = phone;
    await phone.showDay(VIEWED);
    await phone.event("Holiday").waitFor();
    await phone.hasStored("Board", "Shift", "Holiday", "keiko@", "/company");
    await phone.disconnect(condition);

    await step("the viewed week and the coming weeks", async () => {
      await page.goto(`${URL}/calendar/week/${VIEWED}`);
      await phone.event("Holiday").waitFor();
      await phone.showDay(SOON);
      await expect(phone.event("Board")).toHaveAccessibleName(/10:00.*Anna Example/);
      await expect(phone.event("Shift")).toHaveAccessibleName(/Example Support/);
      await page.getByText(STORED).waitFor();
      await checkLayout(page, `calendar ${condition}`);
      await phone.event("Fair").tap();
      await page.getByRole("dialog").getByText("Hall 4").waitFor();
      await phone.keys("Escape");
    });

    await step("contacts", async () => {
      await page.getByRole("link", { name: "Contacts" }).tap();
      await page.getByRole("option", { name: /Keiko/ }).tap();
      await page.getByRole("link", { name: "+81 3 5555 0100" }).waitFor();
      await page.getByText(STORED).waitFor();
      await checkLayout(page, `contact ${condition}`);
      await page.getByLabel("Search contacts").fill("anna");
      await expect(page.getByRole("option")).toHaveText([/Anna Example/]);
    });

    await step("a change is refused, and saved after reconnecting", async () => {
      await page.getByRole("link", { name: "Calendar" }).tap();
      await phone.button("New event").tap();
      await page.getByLabel("Title").fill("Taxi");
      await phone.button("Save").tap();
      await page.getByRole("dialog").getByText(REFUSED).waitFor();
      await expect(page.getByLabel("Title")).toHaveValue("Taxi");
      await shot(page, `travel-refused-${condition.replaceAll(" ", "-")}`);
      await phone.reconnect();
      await expect(page.getByText(STORED)).toHaveCount(0);
      await phone.button("Save").tap();
      await phone.event("Taxi").waitFor();
      assert.equal((await bob.find("CalendarEvent", { title: "Taxi" })).length, 1);
    });

    if (condition !== "no network") return;
    await step("a month that is not stored does not look free", async () => {
      await phone.disconnect(condition);
      await phone.showDay(NOT_VIEWED);
      await page.getByText(NOT_STORED).waitFor();
    });
  });

  scenario(`invitations, attachments and Forward work with ${condition}`, async () => {
    await Promise.all([newUser("anna"), newUser("bob")]);
    const [anna, bob] = [await atDesk("anna"), await atDesk("bob")];
    await addContact(bob);
    const files = [{ name: "dinner.ics", type: "text/calendar", bytes: INVITATION }];
    const [, booking] = await bob.put("inbox", { subject: "Dinner", files }, BOOKING);
    const phone = await onPhone("bob");
    const { page } = phone;
    const viewer = page.getByRole("dialog");
    const openPass = () => page.getByRole("link", { name: /^Boarding pass/ }).tap();
    await phone.visit();
    await phone.hasStored("/stored/invitations/", "keiko@", "/company");
    await phone.row(/Your flight/).tap();
    assert.equal(await download(page, "Wallet"), "wallet");
    await openPass();
    await phone.hasStored("/Wallet.pkpass?type=application%2Fvnd.apple.pkpass\nwallet", "PNG");
    await phone.disconnect(condition);

    await step("an invitation that was never opened", async () => {
      await page.goto(URL);
      await phone.row(/Dinner/).tap();
      const card = page.getByRole("region", { name: "Invitation" });
      await expect(card).toContainText(/5 March 2030.*19:00.*21:00.*stored message/);
      await checkLayout(page, `invitation ${condition}`);
      await page.goBack();
    });

    await step("attachments", async () => {
      await phone.row(/Your flight/).tap();
      await openPass();
      await expect(viewer.getByRole("img", { name: /^Boarding/ })).toHaveJSProperty(
        "naturalWidth",
        240,
      );
      await shot(page, `travel-pass-${condition.replaceAll(" ", "-")}`);
      await phone.keys("Escape");
      assert.equal(await download(page, "Wallet"), "wallet");
      if (condition !== "no network") return;
      await page.getByRole("link", { name: /^Terms/ }).tap();
      await phone.notice(NOT_STORED).getByRole("button", { name: "Dismiss" }).tap();
    });

    await step("Forward, with suggestions", async () => {
      await phone.button("Forward").last().tap();
      const to = page.getByRole("combobox", { name: "To" });
      await to.fill("sato");
      await page.getByRole("option", { name: /keiko@hotel/ }).waitFor();
      await to.fill("ann");
      await page.getByRole("option", { name: /anna@example/ }).tap();
      await shot(page, `travel-forward-${condition.replaceAll(" ", "-")}`);
      await phone.button("Send").tap();
      await page.getByText("Outbox (1)").waitFor();
      await page.reload();
      await page.getByText("Outbox (1)").waitFor();
      await phone.reconnect();
      await until(async () => (await bob.email(booking)).keywords.$forwarded);
    });

    const id = await until(async () => (await anna.call("Email/query", {})).ids[0]);
    const properties = ["subject", "inReplyTo", "references", "files", "attachments", "preview"];
    const [received] = (await anna.call("Email/get", { ids: [id], properties })).list;
    expect(received).toMatchObject({
      subject: "Fwd: Your flight",
      inReplyTo: null,
      references: ["flight@paper.example"],
    });
    assert.match(received.preview, /Gate 12/);
    const sizes = (parts) => parts.map(({ size }) => size).sort((a, b) => a - b);
    assert.deepEqual(sizes(received.files), [5, 6, PASS.length]);
    assert.deepEqual(sizes(received.attachments), [5, 6, LOGO.length, PASS.length]);
  });
}

scenario("an attachment is stored with its message, unless it is too large", async () => {
  await newUser("bob");
  const bob = await atDesk("bob");
  const large = { name: "Film.bin", type: "video/mp4", bytes: Buffer.alloc(10 * 2 ** 20 + 1) };
  const ticket = { name: "Ticket.txt", type: "text/plain", bytes: "seat 14A" };
  const [id] = await bob.put("Trips", {
    subject: "Train",
    text: "Platform 9",
    files: [large, ticket],
  });
  const phone = await onPhone("bob");
  const { page } = phone;
  await phone.visit("Trips");
  await phone.hasStored("/company");
  await phone.row(/Train/).tap();
  await download(page, "Film");
  await download(page, "Ticket");
  await phone.hasStored("seat 14A");

  await phone.disconnect("no network");
  await page.reload();
  await phone.text().getByText("Platform 9").waitFor();
  assert.equal(await download(page, "Ticket"), "seat 14A");
  await page.getByRole("link", { name: /^Film/ }).tap();
  await phone.notice(NOT_STORED).waitFor();

  await phone.reconnect();
  await bob.call("Email/set", { destroy: [id] });
  await expect.poll(phone.stored).not.toMatch(/seat 14A|Platform 9/);
});

scenario("stored events go when access ends, and everything goes with the user", async () => {
  await Promise.all([newUser("anna"), newUser("bob")]);
  const [anna, bob] = [await atDesk("anna"), await atDesk("bob")];
  const projects = await anna.jmap("Calendar/set", { create: { it: { name: "Projects" } } });
  const calendarId = projects.created.it.id;
  for (const id of [anna.calendarId, calendarId])
    await share(anna, id, bob, { mayReadItems: true });
  const upload = await anna.context.request.post(`${URL}/jmap/upload/me`, {
    data: "agenda of the board",
    headers: { "X-Posthouse-Request": "1", "Content-Type": "text/plain" },
  });
  const links = { file: { blobId: (await upload.json()).blobId, title: "Agenda.txt" } };
  await addEvent(anna, "Board", SOON, { links });
  await addEvent(anna, "Merger", SOON, { calendarId });
  await addEvent(bob, "Fair", SOON);

  const phone = await onPhone("bob");
  const { page, context } = phone;
  await phone.showDay(SOON);
  await phone.hasStored("Board", "Merger", "Fair");
  await phone.event("Board").tap();
  await download(page, "Agenda");
  await phone.hasStored("agenda of the board");
  await phone.keys("Escape");

  await share(anna, calendarId, bob, null);
  await expect.poll(phone.stored).not.toMatch(/Merger|Projects/);
  await phone.hasStored("Board", "agenda of the board");
  await share(anna, anna.calendarId, bob, { mayReadFreeBusy: true });
  await expect.poll(phone.stored).not.toMatch(/Board|agenda of the board/);
  await phone.hasStored(`/events/${anna.accountId}`);
  await share(anna, anna.calendarId, bob, null);
  await page.reload();
  await expect.poll(phone.stored).not.toContain(`/events/${anna.accountId}`);
  await phone.hasStored("Fair");

  await step("another user signs in", async () => {
    await page.goto("about:blank");
    const data = { name: "anna", password: need("POSTHOUSE_PASSWORD") };
    await context.request.post(`${URL}/api/v1/session`, {
      headers: { "X-Posthouse-Request": "1" },
      data,
    });
    await phone.showDay(SOON);
    await phone.hasStored("Merger");
    assert.doesNotMatch(await phone.stored(), /Fair/);
  });

  await phone.button("Account menu for Anna Example").tap();
  await page.getByRole("menuitem", { name: "Sign out" }).tap();
  await page.getByRole("heading", { name: "Sign in" }).waitFor();
  assert.deepEqual(await page.evaluate(() => caches.keys()), []);
});

scenario("a public computer stores no calendar, contact or attachment", async () => {
  await newUser("bob");
  const bob = await atDesk("bob");
  await addEvent(bob, "Fair", SOON);
  await addContact(bob);
  await bob.put("inbox", BOOKING);
  const phone = await onPhone("bob", { isPublic: true });
  const { page } = phone;
  await phone.showDay(SOON);
  await phone.event("Fair").waitFor();
  await page.getByRole("link", { name: "Contacts" }).tap();
  await page.getByRole("option", { name: /Keiko/ }).waitFor();
  await page.getByRole("link", { name: "Mail" }).tap();
  await phone.row(/Your flight/).tap();
  assert.equal(await download(page, "Wallet"), "wallet");
  await page.getByRole("link", { name: /^Boarding pass/ }).tap();
  await expect(page.getByRole("dialog").getByRole("img", { name: /^Boarding/ })).toHaveJSProperty(
    "naturalWidth",
    240,
  );
  assert.deepEqual(await page.evaluate(() => caches.keys()), []);
});
