// The message list: selection, menus, filters, labels, search operators, layout and notifications. Needs admin with POSTHOUSE_PASSWORD.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, assertFits, launch, PHONE, shot } from "./browser.js";
import { newUser } from "./new-users.js";
import { API, reader, until, URL } from "./reading.js";
import { expect, scenario } from "./scenario.js";
import { becomes, eventually } from "./waiting.js";

const LAPTOP = { width: 1366, height: 768 };
const DAY = 86_400_000;

let browser, anna, page, ids;
before(async () => { browser = await launch(); });
after(() => browser?.close());

/** Signs in as a new user anna, who has four conversations in her inbox. */
async function start() {
  await newUser("anna");
  anna = await reader(browser, "anna", { viewport: LAPTOP });
  ({ page } = anna);
  // A headless browser displays no notifications, so they are recorded. The first request for permission is granted.
  await anna.context.addInitScript(() => {
    globalThis.notifications = [];
    globalThis.Notification = class {
      static get permission() { return localStorage.permission ?? "default"; }
      static requestPermission = async () => (localStorage.permission = "granted");
      constructor(title, { body }) { globalThis.notifications.push(Object.assign(this, { title, body })); }
      close() {}
    };
  });
  const [, offer, complaint, flight, budget] = await anna.put("inbox",
    { subject: "Offer", id: "offer", name: "Keller, Carla", isRead: true },
    { subject: "Re: Offer", answers: "offer", name: "Dr. David Okafor", from: "david@port.example", isRead: true },
    { subject: "Complaint", name: "Zoe Adler", from: "zoe@port.example", text: "The parcel is late." },
    { subject: "Flight", name: "Anna Example", from: "anna@example.test", isRead: true, files: [{ name: "ticket.pdf", type: "application/pdf", bytes: "%PDF-1.4\n".repeat(900) }] },
    { subject: "Budget", name: "Mia Rossi", from: "mia@port.example" });
  ids = { offer, complaint, flight, budget };
}

const subjects = (...wanted) => becomes(anna.subjects, wanted);
const selected = (...wanted) => becomes(() => anna.list.getByRole("row", { selected: true }).locator(".mail-row-subject").allInnerTexts(), wanted);
const link = (name) => page.getByRole("navigation", { name: "Folders" }).getByRole("link", { name });
const item = (name) => page.getByRole("menuitem", { name, exact: true });
const dialog = () => page.getByRole("dialog");
const prefer = (singleton) => anna.call("Preferences/set", { update: { singleton } });
const addKeyword = (id, keyword) => anna.call("Email/set", { update: { [id]: { [`keywords/${keyword}`]: true } } });

scenario("a selection includes the open row; the menu and the hover actions act on their own row", async () => {
  await start();
  await anna.visit();
  await anna.row(/^Carla, David, Re: Offer/).waitFor();
  await anna.row(/Flight/).click();
  await anna.row(/Offer/).click({ modifiers: ["Shift"] });
  await selected("Flight", "Complaint", "Re: Offer");
  await anna.keys("Escape");
  await anna.row(/Offer/).click({ modifiers: ["Control"] });
  await selected("Flight", "Re: Offer");
  await shot(page, "webmail-selection");
  await anna.row(/Offer/).click({ button: "right" });
  await item("Add star").click();
  await anna.row(/Flight.*starred/).waitFor();
  await page.getByRole("checkbox", { name: "Select all" }).click();

  await anna.row(/Budget/).hover();
  await anna.row(/Budget/).getByTitle("Archive").click();
  await anna.isIn(ids.budget, "archive");
  await anna.notice("1 message moved to Archive").getByRole("button", { name: "Undo" }).click();
  await subjects("Budget", "Flight", "Complaint", "Re: Offer");
  await anna.row(/Offer/).click({ button: "right" });
  await item("Remove star").waitFor();
  await anna.row(/Offer/).and(page.locator("[data-menu]")).waitFor();
  await shot(page, "webmail-row-menu");
  await assertAccessible(page);
  await item("Remove star").click();
  await until(async () => !(await anna.email(ids.offer)).keywords.$flagged);
  await anna.heading("Flight").waitFor();

  await anna.list.press("Shift+F10");
  await item("Remove star").waitFor();
  await page.locator('[role="menu"]:focus-within').waitFor();
  await anna.keys("Escape");
  await anna.list.and(page.locator(":focus")).waitFor();

  await page.locator(".mail-reading .mail-bar").getByText("Forward").click();
  await expect(page.getByLabel("Subject", { exact: true })).toHaveValue("Fwd: Flight");
  await page.getByLabel("Subject", { exact: true }).press("Escape");
  await page.locator(".compose").waitFor({ state: "detached" });
});

scenario("the list is filtered and sorted, and starred and labelled messages have their own views", async () => {
  await start();
  await addKeyword(ids.flight, "$flagged");
  await anna.visit();
  const choose = async (name) => {
    await anna.button("Filter and sort").click();
    await page.getByRole("menuitemradio", { name }).click();
  };
  await choose("Unread");
  await subjects("Budget", "Complaint");
  await choose("Oldest first");
  await subjects("Complaint", "Budget");
  await anna.button("Remove Unread").click();
  await subjects("Offer", "Re: Offer", "Complaint", "Flight", "Budget");
  await choose("With attachment");
  await subjects("Flight");
  await link("Starred").click();
  await anna.row(/Flight.*starred, Inbox$/).waitFor();
  await anna.keys("l");
  await dialog().getByLabel("New label").fill("Büro <b>");
  await anna.keys("Enter");
  await until(async () => (await anna.email(ids.flight)).keywords["label-buro-b"]);
  await anna.button("Done").click();
  await link("Inbox").click();
  await anna.row(/Budget/).dragTo(link("Büro <b>"));
  await link("Büro <b>").click();
  await subjects("Budget", "Flight");
  await anna.button("Edit label Büro <b>").click();
  await dialog().getByRole("textbox", { name: "Name" }).fill("Travel");
  await anna.button("Save").click();
  await anna.row(/Flight.*Travel/).getByText("Travel").waitFor();
  await dialog().waitFor({ state: "detached" });
});

scenario("search understands the operators of Gmail and Outlook, and reports what it does not understand", async () => {
  await start();
  await addKeyword(ids.flight, "$flagged");
  // The keyword differs from the name, as it does after a label has been renamed.
  await prefer({ labels: [{ keyword: "label-office", name: "Travel", colour: "blue" }] });
  for (const id of [ids.flight, ids.budget]) await addKeyword(id, "label-office");
  const [junk] = await anna.put("junk", { subject: "Lottery" });
  await until(async () => (await anna.call("Email/query", { filter: { text: "lottery" } })).ids.includes(junk));
  await anna.visit();
  const search = async (words) => {
    await page.getByRole("searchbox").fill(words);
    await page.getByRole("searchbox").press("Enter");
  };
  // Consecutive searches have different results, so that the previous list cannot satisfy an assertion.
  for (const [words, ...found] of [
    ["flight OR complaint", "Flight", "Complaint"], ["from:me", "Flight"], ["from:(zoe OR mia) -(parcel late)", "Budget"], ["filename:pdf is:flagged", "Flight"],
    ["{budget complaint} AND NOT label:travel", "Complaint"], ["newer_than:7d hasattachment:yes size:>5k", "Flight"], ["older_than:7d OR subject: budget", "Budget"],
    ["in:spam OR from:zoe", "Lottery", "Complaint"],
  ]) {
    await search(words);
    await subjects(...found);
  }
  // The index contains no symbols.
  await search("€");
  await page.getByText("No results.").waitFor();
  for (const words of ["is:important", "colour:red", "in:nowhere", "label:none", "(budget OR before:soon)"]) {
    await search(words);
    await page.getByText(`Not understood: ${words}`).waitFor();
    await page.getByText("No results.").waitFor();
  }
  await anna.button("Edit label Travel").click();
  await anna.button("Delete label…").click();
  await dialog().getByRole("button", { name: "Delete", exact: true }).click();
  await link("Travel").waitFor({ state: "detached" });
  await becomes(async () => (await anna.email(ids.budget)).keywords, {});
});

scenario("date headings, compact rows, the position of the reading pane and the out-of-office banner", async () => {
  await start();
  // The first date is in the future, so that the message counts as today's even if midnight passes.
  await anna.put("inbox", { subject: "Newest", receivedAt: Date.now() + DAY }, { subject: "Last year", receivedAt: Date.now() - 365 * DAY });
  const vacation = async (method, args) => {
    const data = { using: ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:vacationresponse"], methodCalls: [[`VacationResponse/${method}`, { accountId: "me", ...args }, "0"]] };
    return (await (await anna.context.request.post(API, { headers: { "x-posthouse-request": "1" }, data })).json()).methodResponses[0][1];
  };
  await anna.visit();
  await vacation("set", { update: { singleton: { isEnabled: true, textBody: "Back on Monday." } } });
  await page.getByText("Automatic replies are on.").waitFor();
  await becomes(async () => (await page.locator(".mail-date-group").allInnerTexts()).filter((title) => title !== "Yesterday"), ["Today", "Older"]);
  await anna.row(/Flight/).click();
  await anna.text().getByText("Hello.").waitFor();
  await shot(page, "webmail-list");

  const box = (part) => part.boundingBox();
  await prefer({ compactRows: true });
  await becomes(async () => (await box(anna.row(/Flight/))).height, 46);
  await shot(page, "webmail-list-compact");
  await prefer({ readingPane: "below" });
  await until(async () => (await box(anna.shown)).y > (await box(anna.row(/Flight/))).y);
  await page.emulateMedia({ colorScheme: "dark" });
  await anna.row(/Budget/).hover();
  await shot(page, "webmail-list-below");
  await assertAccessible(page);
  await page.emulateMedia({ colorScheme: "light" });
  await prefer({ readingPane: "off" });
  await anna.list.waitFor({ state: "hidden" });
  await anna.button("Back to the list").click();
  await expect.poll(async () => (await box(anna.list))?.width).toBeGreaterThan(1000);
  await page.setViewportSize(PHONE);
  await becomes(async () => (await box(anna.row(/Flight/))).height, 46);
  await assertFits(page);
  await shot(page, "webmail-list-phone");
  await page.setViewportSize(LAPTOP);
  await anna.button("Turn off").click();
  await page.getByText("Automatic replies are on.").waitFor({ state: "detached" });
  await becomes(async () => (await vacation("get", {})).list[0].isEnabled, false);
});

scenario("new mail causes one desktop notification for all tabs", async () => {
  await start();
  await prefer({ readingPane: "off" });
  await anna.visit();
  await page.getByRole("link", { name: "Settings" }).click();
  await page.getByLabel("Reading pane").selectOption("right");
  await page.getByRole("switch", { name: "Desktop notifications for new mail" }).click();
  await until(async () => (await anna.call("Preferences/get", {})).list[0].notifyNewMail);
  const second = await anna.context.newPage();
  await second.goto(`${URL}/`);
  await second.getByRole("row", { name: /Flight/ }).waitFor();
  const tabs = [page, second];
  const shown = () => Promise.all(tabs.map((tab) => tab.evaluate(() => globalThis.notifications.map(({ title, body }) => `${title}: ${body}`))));
  await anna.put("inbox", { subject: "Urgent" });
  for (const tab of tabs) await tab.waitForFunction(() => performance.getEntriesByType("resource").some(({ name }) => name.includes("/desktop-notifications-")));
  await becomes(async () => (await shown()).flat(), ["Carla Weiss: Urgent"]);
  const notifier = tabs[(await shown()).findIndex(({ length }) => length > 0)];
  await notifier.evaluate(() => globalThis.notifications[0].onclick());
  await notifier.getByRole("heading", { name: "Urgent", level: 2 }).waitFor();
  assert.equal((await shown()).flat().length, 1);
});

scenario("another mailbox has its owner's name, the activity log a German one, and the manifest has the icons of an app", async () => {
  await start();
  await newUser("bob");
  const bob = await reader(browser, "bob", { viewport: LAPTOP, locale: "de-DE" });
  await anna.put("Who did what", { subject: "Answered" });
  const shareWith = { [(await bob.call("Mailbox/get", { ids: [] })).accountId]: { mayReadItems: true } };
  await anna.call("Mailbox/set", { update: { [(await anna.folder("Who did what")).id]: { shareWith } } });
  await bob.put("inbox", { subject: "Angebot" });
  await bob.visit();
  await bob.page.locator("summary", { hasText: "Anna Example" }).waitFor();
  await bob.page.getByRole("link", { name: "Aktivitäten" }).waitFor();
  await bob.row(/Angebot/).click();
  await bob.text().getByText("Hello.").waitFor();
  await eventually(async () => assert.ok(await bob.page.locator(".mail-reading .mail-bar").evaluate((bar) => bar.scrollWidth <= bar.clientWidth)));
  await shot(bob.page, "webmail-list-german");

  const download = async (path) => (await bob.context.request.get(URL + path)).body();
  const manifest = JSON.parse(await download("/manifest.webmanifest"));
  const sizes = [];
  for (const { src, purpose = "any" } of manifest.icons) sizes.push(`${(await download(src)).readUInt32BE(16)} ${purpose}`);
  assert.deepEqual(sizes, ["192 any", "512 any", "512 maskable"]);
});

scenario("a read receipt is sent on request, and a message is snoozed and shown when it has returned", async () => {
  await start();
  const [id] = await anna.put("inbox", { subject: "Contract", more: ["Disposition-Notification-To: anna@example.test"] });
  await anna.visit();
  await anna.row(/Carla Weiss, Contract/).click();
  await anna.button("Send receipt").click();
  await anna.row(/Read: Contract/).click();
  await anna.shown.getByText("anna@example.test has opened your message.").waitFor();

  const snooze = async () => {
    await anna.row(/Carla Weiss, Contract/).click();
    await anna.heading(/^Contract/).waitFor();
    await anna.keys("b");
    await dialog().getByRole("button", { name: /Next week/ }).click();
    await anna.isIn(id, "Snoozed");
  };
  await snooze();
  await anna.notice("1 message snoozed until").getByRole("button", { name: "Undo" }).click();
  await anna.isIn(id, "inbox");
  await snooze();
  await link("Snoozed").click();
  await anna.row(/Contract.*Until /).waitFor();

  // This patch has the same effect as the server's job, for which the test does not wait.
  await anna.call("Email/set", { update: { [id]: { mailboxIds: { [(await anna.folder("inbox")).id]: true }, keywords: { $new: true } } } });
  await link("Inbox").click();
  const returned = page.getByRole("group", { name: "Returned from snooze" });
  await returned.getByRole("button", { name: "Carla Weiss Contract" }).click();
  await anna.heading(/^Contract/).waitFor();
  await returned.waitFor({ state: "detached" });
});
