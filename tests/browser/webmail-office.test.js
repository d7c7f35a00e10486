// One working day in webmail. Each step continues where the previous one ended. The mail part runs in the user's own, a delegated and a
// shared mailbox. Needs POSTHOUSE_SMTP and the administrator. With POSTHOUSE_BROWSER=firefox, the core runs in Firefox.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { finish, launch, launchFirefox, need } from "./browser.js";
import { api } from "./console.js";
import { EXCEL, OUTLOOK, winmail } from "./letters.js";
import { connectMailbox, MAILBOXES, recordNotifications } from "./mailboxes.js";
import { newGroup, newUsers } from "./new-users.js";
import { futureMonday } from "./planning.js";
import { deliver, letter, reader, until, URL } from "./reading.js";
import { expect, scenario, step } from "./scenario.js";
import { becomes } from "./waiting.js";

const IS_FIREFOX = process.env.POSTHOUSE_BROWSER === "firefox";
const BERLIN = "Europe/Berlin";
const MEETING_DAY = futureMonday();
const FROM_BOB = { name: "Bob Example", from: "bob@example.test" };
/** This address is in no address book, and its mail stays on the node. */
const ORDERS = "chen+orders@example.test";

let browser, anna, bob, chen, mailbox, page, editor, text, dialog;
before(async () => { browser = await (IS_FIREFOX ? launchFirefox() : launch()); });
after(() => browser?.close());

async function start(kind) {
  for (const { id, name } of (await api("GET", "/groups?search=team")).items) if (name === "team") await api("DELETE", `/groups/${id}`);
  await newGroup("team", await newUsers("anna", "bob", "chen"));
  const created = await MAILBOXES[kind]();
  bob = await reader(browser, "bob");
  chen = await reader(browser, "chen");
  anna = await reader(browser, "anna", { viewport: { width: 1366, height: 768 }, timezoneId: BERLIN });
  mailbox = await connectMailbox(anna, created);
  ({ page } = anna);
  editor = page.locator(".compose");
  text = editor.getByRole("textbox", { name: "Message", exact: true });
  dialog = page.getByRole("dialog");
  await anna.call("Preferences/set", { update: { singleton: { undoSeconds: 0, notifyNewMail: true } } });
  await anna.context.addInitScript(recordNotifications);
  await anna.context.clearCookies();
}

async function mailIn(user, folder) {
  const { ids } = await user.call("Email/query", { filter: { inMailbox: (await user.folder(folder)).id } });
  const { list } = await user.call("Email/get", { ids, properties: ["subject", "from", "to", "cc", "inReplyTo", "htmlBody", "bodyValues"], fetchHTMLBodyValues: true });
  return list.map((email) => ({ ...email, body: email.htmlBody.map(({ partId }) => email.bodyValues[partId]?.value).join("") }));
}
const inboxOf = (user) => mailIn(user, "inbox");
const received = (user, subject) => until(async () => (await inboxOf(user)).find((email) => subject.test(email.subject)));
const go = (name) => page.getByRole("link", { name }).filter({ visible: true }).first().click();
const subjectsIn = async (folder) => (await mailIn(mailbox, folder)).map(({ subject }) => subject).sort();
const arrives = (message) => deliver({ to: mailbox.address, ...message }, mailbox.address);
/** Opens a folder of the mailbox that the scenario works in. */
const openFolder = (name) => page.locator(".mail-folders details", mailbox.user === "anna" ? {} : { hasText: mailbox.name }).first().getByRole("link", { name }).click();
const event = (title) => page.locator(`[data-key]:has(b:text-is("${title}"))`);
const toolbar = (name) => page.locator(".mail-reading .mail-bar").getByRole("button", { name });

/** Replaces the text of a field by keyboard. In Firefox, Playwright's `fill` sets the value in a way that React does not notice. */
async function type(field, value) {
  await field.press("Control+a");
  await page.keyboard.type(value);
}

async function read(subject) {
  await anna.row(subject).locator(".mail-row-subject").click();
  await anna.heading(subject).waitFor();
}

async function send() {
  await editor.getByRole("button", { name: "Send", exact: true }).click();
  await editor.waitFor({ state: "detached" });
}

/** Bob organises a meeting with one guest. The returned function reads the guest's response from his calendar. */
async function bobInvites(title, time, address) {
  const [{ id }] = (await bob.call("Calendar/get", {})).list;
  const participants = {
    bob: { calendarAddress: "mailto:bob@example.test", roles: { owner: true }, participationStatus: "accepted" },
    guest: { calendarAddress: `mailto:${address}`, expectReply: true },
  };
  const meeting = { calendarIds: { [id]: true }, title, start: `${MEETING_DAY}T${time}:00`, duration: "PT1H", timeZone: BERLIN, participants };
  const { created } = await bob.call("CalendarEvent/set", { create: { meeting }, sendSchedulingMessages: true });
  return async () => Object.values((await bob.call("CalendarEvent/get", { ids: [created.meeting.id] })).list[0].participants)
    .find(({ calendarAddress }) => calendarAddress === `mailto:${address}`).participationStatus;
}

async function write(subject) {
  await anna.button("New message").click();
  await type(editor.getByRole("combobox", { name: "To", exact: true }), "chen@example.test");
  await type(editor.getByLabel("Subject"), subject);
}

async function workOnMail(kind) {
  await start(kind);

  await step("Anna signs in, and new mail appears without a reload and is announced", async () => {
    await arrives({ subject: "Contract", files: [winmail("Terms.rtf", String.raw`{\rtf1 Delivery by zeppelin}`)] });
    await page.goto(URL);
    await type(page.getByLabel("Name or address"), "anna");
    await type(page.getByLabel("Password", { exact: true }), `${need("POSTHOUSE_PASSWORD")}\n`);
    await openFolder(/^Inbox/);
    await anna.row(/Contract/).waitFor();
    const answers = '<div>Hi Anna,</div><div class="gmail_quote"><div class="gmail_attr">Anna wrote:</div><blockquote class="gmail_quote">Do we book?</blockquote><div>NO, do not book it.</div></div>';
    await arrives({ subject: "Hotel", name: "David Okafor", from: "david@port.example", html: answers });
    await arrives({ subject: "Complaint", mime: `Content-Type: message/rfc822\r\n\r\n${letter({ subject: "Parcel 17", text: "It arrived broken." })}` });
    await arrives({ ...FROM_BOB, subject: "Catalogue", id: "catalogue", html: OUTLOOK });
    await becomes(async () => (await anna.subjects()).sort(), ["Catalogue", "Complaint", "Contract", "Hotel"]);
    const prefix = kind === "own" ? "" : `${mailbox.name}: `;
    const notifications = () => page.evaluate(() => globalThis.notifications.map(({ title, body }) => `${title}, ${body}`).sort());
    await becomes(notifications, ["Bob Example, Catalogue", "Carla Weiss, Complaint", "David Okafor, Hotel"].map((text) => prefix + text));
    await expect(page).toHaveTitle(/^\(4\)/);
  });

  await step("she reads inline answers, winmail.dat and an attached message", async () => {
    await read(/Hotel/);
    await anna.text().getByText("NO, do not book it.").waitFor();
    await read(/Contract/);
    const href = await anna.shown.getByRole("link", { name: /^Terms\.rtf/ }).getAttribute("href");
    assert.match(await page.evaluate(async (address) => (await fetch(address)).text(), href), /^\{.*zeppelin\}$/);
    await read(/Complaint/);
    await anna.shown.getByRole("button", { name: /^Parcel 17/ }).click();
    await anna.shown.getByRole("article", { name: "Attached message" }).locator("iframe").contentFrame().getByText("It arrived broken.").waitFor();
  });

  await step("she forwards a message from Outlook, and then answers its sender with cells from Excel", async () => {
    await read(/Catalogue/);
    await anna.text().getByText("Which paper?").waitFor();
    await anna.shown.getByRole("article").getByRole("button", { name: "Forward", exact: true }).click();
    await text.getByText("Which paper?").waitFor();
    await type(editor.getByRole("combobox", { name: "To", exact: true }), `Print Shop <${ORDERS}>`);
    await text.focus();
    await page.keyboard.type("Between us: he is late.");
    await send();
    assert.match((await received(chen, /^Fwd: Catalogue$/)).body, /Between us: he is late.*Which paper/s);

    await read(/Hotel/);
    await read(/Catalogue/);
    await anna.shown.getByRole("button", { name: /Between us/, expanded: false }).waitFor();
    await anna.shown.locator(".mail-answers").getByRole("button", { name: "Reply all" }).click();
    await anna.shown.locator(".compose").getByText("Which paper?").click();
    await page.keyboard.press("End");
    await page.keyboard.type("\nThis one:");
    // The cells pass through the browser's clipboard.
    await page.evaluate((html) => addEventListener("copy", (copy) => {
      copy.clipboardData.setData("text/html", html);
      copy.preventDefault();
      copy.stopPropagation();
    }, { capture: true, once: true }), EXCEL);
    await anna.keys("Control+c", "Control+v");
    await text.getByRole("cell", { name: "240.00" }).waitFor();
    await page.keyboard.type("Please confirm.");
    await send();

    const reply = await received(bob, /^Re: Catalogue$/);
    assert.deepEqual([reply.to.map(({ email }) => email), reply.cc ?? [], reply.inReplyTo], [["bob@example.test"], [], ["catalogue@paper.example"]]);
    assert.equal(reply.from[0].email, mailbox.address);
    await becomes(() => subjectsIn("sent"), ["Fwd: Catalogue", "Re: Catalogue"]);
    await anna.row(/Catalogue.*Answered, Forwarded/).waitFor();
    assert.doesNotMatch(reply.body, /Between us/);
    assert.match(reply.body, /<p[^>]*margin: 0[^>]*Calibri[^>]*>Which paper.*<\/blockquote>.*This one:.*<table.*<\/table>.*Please.confirm.*<blockquote.*Which date/s);
    assert.match(reply.body, /<td[^>]*yellow[^>]*>(<[^>]*>)*Item.*<td[^>]*color: red[^>]*>(<[^>]*>)*240\.00</s);
  });

  await step("she archives, moves and deletes a message, and undoes each", async () => {
    const move = async () => {
      await toolbar("Move to").click();
      await dialog.getByRole("option", { name: "Junk", exact: true }).click();
    };
    for (const [folder, act] of [["Archive", () => toolbar("Archive").click()], ["Junk", move], ["Trash", () => toolbar("Delete").click()]]) {
      await read(/Complaint/);
      await act();
      await anna.row(/Complaint/).waitFor({ state: "detached" });
      await becomes(() => subjectsIn(folder.toLowerCase()), ["Complaint"]);
      await anna.notice(`moved to ${folder}`).getByRole("button", { name: "Undo" }).click();
      await anna.row(/Complaint/).waitFor();
      await becomes(() => subjectsIn("inbox"), ["Catalogue", "Complaint", "Contract", "Hotel"]);
    }
  });

  await step("she labels a message and finds it under the label", async () => {
    await read(/Contract/);
    await anna.keys("l");
    await type(dialog.getByLabel("New label"), "Legal\n");
    await dialog.getByRole("checkbox", { name: "Legal", checked: true }).waitFor();
    await anna.button("Done").click();
    await go("Legal");
    await becomes(anna.subjects, ["Contract"]);
  });

  await step("she searches with operators and for a word in an attachment, and her earlier recipient is suggested", async () => {
    // The server extracts the text of attachments in the background.
    await until(async () => (await mailbox.call("Email/query", { filter: { text: "zeppelin" } })).ids.length > 0);
    for (const [query, ...subjects] of [["from:david OR subject:complaint", "Complaint", "Hotel"], ["zeppelin", "Contract"], ["from:me to:bob", "Re: Catalogue"], ["subject:complaint in:anywhere", "Complaint"], ["label:legal", "Contract"]]) {
      await type(page.getByRole("searchbox"), `${query}\n`);
      await becomes(async () => (await anna.subjects()).sort(), subjects);
    }
    if (kind === "shared") {
      await type(page.getByRole("searchbox"), 'trash in:"Activity log"\n');
      await anna.row(/Moved to Trash: Complaint/).waitFor();
    }
    await openFolder(/^Inbox/);
    await anna.button("New message").click();
    await type(editor.getByRole("combobox", { name: "To", exact: true }), "pri");
    await editor.getByRole("option", { name: /Print Shop/ }).click();
    await type(editor.getByLabel("Subject"), "Order");
    await send();
    assert.deepEqual((await received(chen, /^Order$/)).to, [{ name: "Print Shop", email: ORDERS }]);
  });

  await step("she saves a draft, finishes it later, and takes it back once after sending", async () => {
    await write("Quote");
    await anna.button("Save and close").click();
    // The server has the draft before the page knows it, and until then the page may object to being left.
    await anna.notice("Draft saved.").waitFor();
    await becomes(() => subjectsIn("drafts"), ["Quote"]);
    await anna.call("Preferences/set", { update: { singleton: { undoSeconds: 30 } } });
    // A folder that has just been opened is still loading frames, so the reload comes first.
    await page.reload();
    await openFolder(/^Drafts/);
    await anna.row(/Quote/).locator(".mail-row-subject").click();
    await send();
    await anna.notice("Message sent.").getByRole("button", { name: "Undo" }).click();
    await text.click();
    await page.keyboard.type("240 euros.");
    await becomes(() => subjectsIn("drafts"), ["Quote"]);
    assert.ok(!(await subjectsIn("sent")).includes("Quote"));
    await editor.getByRole("button", { name: "Save and close" }).click();
    await anna.notice("Draft saved.").waitFor();
    await anna.call("Preferences/set", { update: { singleton: { undoSeconds: 0 } } });
    await page.reload();
    await anna.row(/Quote/).locator(".mail-row-subject").click();
    await send();
    const quote = await received(chen, /^Quote$/);
    assert.deepEqual([quote.from[0].email, /240.euros/.test(quote.body)], [mailbox.address, true]);
    await page.getByText("This folder is empty.").waitFor();
  });

  await step("she schedules a message, cancels that and sends it at once", async () => {
    await write("Reminder");
    await anna.button("Send later").click();
    await page.getByRole("menuitem").first().click();
    await anna.notice("Message scheduled").getByRole("button", { name: "Show all" }).click();
    await anna.button("Cancel send").click();
    await page.getByText("No messages are scheduled.").waitFor();
    await expect(editor.getByLabel("Subject")).toHaveValue("Reminder");
    assert.ok(!(await subjectsIn("sent")).includes("Reminder"));
    await send();
    assert.equal((await received(chen, /^Reminder$/)).from[0].email, mailbox.address);
    await becomes(() => subjectsIn("sent"), ["Fwd: Catalogue", "Order", "Quote", "Re: Catalogue", "Reminder"]);
    await becomes(() => subjectsIn("drafts"), []);
    await becomes(async () => (await mailIn(anna, "drafts")).length, 0);
    await go(/^Mail$/);
  });
}

for (const kind of IS_FIREFOX ? [] : ["delegated", "shared"]) scenario(`Anna works through the mail of a ${kind} mailbox`, () => workOnMail(kind));

scenario("Anna works through a day in webmail", async () => {
  await workOnMail("own");

  await step("she snoozes a message", async () => {
    await read(/Hotel/);
    await toolbar("Snooze").click();
    await dialog.getByRole("button", { name: /Next week/ }).click();
    await anna.row(/Hotel/).waitFor({ state: "detached" });
    await go(/^Snoozed/);
    await anna.row(/Hotel.*Until /).waitFor();
    await becomes(() => subjectsIn("inbox"), ["Catalogue", "Complaint", "Contract"]);
    await go(/^Inbox/);
  });

  await step("she accepts an invitation with a note and sees the meeting in her week", async () => {
    const status = await bobInvites("Budget", "15:00", "anna@example.test");
    await read(/Budget/);
    const invitation = anna.shown.getByRole("region", { name: "Invitation" });
    await type(invitation.getByLabel("Note to the organiser"), "I will bring the figures.");
    await invitation.getByRole("button", { name: "Accept", exact: true }).click();
    await invitation.getByRole("button", { name: "Accepted", pressed: true }).waitFor();
    await becomes(status, "accepted");
    assert.match((await received(bob, /Budget/)).body, /I will bring the figures\./);
    await anna.button("Show the day").click();
    await anna.button("Week").click();
    await becomes(() => page.locator(".cal-column").count(), 7);
    await expect(event("Budget")).toHaveAttribute("aria-label", new RegExp(`15:00\\s*–\\s*16:00, .* ${Number(MEETING_DAY.slice(8))} \\w+ \\d{4}`));
  });

  if (IS_FIREFOX) return;

  await step("she invites her own group to a room that is already booked, and an administrator uses French", async () => {
    const admin = await reader(browser, "admin");
    const data = { name: "elbe", addresses: ["elbe@example.test"], display_name: "Room Elbe", room: true };
    const room = await admin.context.request.post(`${URL}/api/v1/resources`, { headers: { "x-posthouse-request": "1" }, data });
    assert.ok(room.ok(), await room.text());
    await becomes(await bobInvites("Training", "09:00", "elbe@example.test"), "accepted");

    await anna.button("New event").click();
    await dialog.getByLabel("Title").fill("Review");
    await dialog.getByRole("combobox", { name: "Invite" }).fill("team");
    await dialog.getByRole("option", { name: /team/ }).click();
    await dialog.getByRole("img", { name: "Chen Example: free" }).waitFor();
    await dialog.getByRole("combobox", { name: "Room or equipment" }).click();
    await dialog.getByRole("option", { name: /Room Elbe/ }).click();
    await dialog.getByText(/^Unavailable:.*Room Elbe/).waitFor();
    await anna.button("Save and send").click();
    await event("Review").getByTitle("Room declined").waitFor();
    for (const member of [bob, chen]) await received(member, /^Invitation: Review/);
    assert.match((await received(anna, /Review/)).body, /Room Elbe is already booked on .*09:00 to 10:00 \(Europe\/Berlin\)/);
    assert.equal((await inboxOf(anna)).filter(({ subject }) => subject.includes("Review")).length, 1);

    await admin.page.goto(`${URL}/settings`);
    await admin.page.getByLabel("Language", { exact: true }).selectOption("fr");
    await admin.page.getByRole("navigation", { name: "Sections", exact: true }).getByRole("link", { name: "Calendrier" }).waitFor();
    await admin.page.goto(`${URL}/admin`);
    await admin.page.getByRole("heading", { name: "Dashboard", level: 1 }).waitFor();
    await finish(admin);
  });

  await step("her rule follows a renamed folder, and a colleague gets her out-of-office reply", async () => {
    await anna.call("Mailbox/set", { create: { projects: { name: "Projects" } } });
    await page.goto(`${URL}/settings/rules#from=bob%40example.test`);
    await dialog.getByLabel("Folder", { exact: true }).selectOption("Projects");
    await dialog.getByRole("button", { name: "Save", exact: true }).click();
    await page.getByText("Move to folder: Projects", { exact: true }).waitFor();
    await go("Out of office");
    await page.getByRole("switch", { name: "Send automatic replies" }).check({ force: true });
    await page.getByRole("textbox", { name: "Reply text" }).pressSequentially("Back on Monday.");
    await anna.button("Save").click();
    await page.getByText("Saved", { exact: true }).waitFor();

    await go(/^Mail$/);
    await page.getByText("Automatic replies are on.").waitFor();
    await page.getByRole("link", { name: "Projects" }).hover();
    await anna.button("More actions for Projects").click();
    await page.getByRole("menuitem", { name: "Rename" }).click();
    await dialog.getByRole("textbox", { name: "Name" }).fill("Projects 2027");
    await anna.keys("Enter");
    await dialog.waitFor({ state: "detached" });
    await go("Projects 2027");
    await deliver({ ...FROM_BOB, subject: "Bridge" });
    await becomes(anna.subjects, ["Bridge"]);
    assert.equal(await anna.folder("Projects"), undefined);
    assert.match((await received(bob, /Bridge/)).body, /Back.on.Monday\./);
  });
});
