// List marks, links to file shares, staying signed in, and setting up a delegate.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { codeOf } from "./authenticator.js";
import { assertAccessible, assertFits, DESK, launch, need, open, shot } from "./browser.js";
import { api, overrideSetting, signedIn } from "./console.js";
import { newUser, newUsers } from "./new-users.js";
import { futureMonday, person } from "./planning.js";
import { API, letter, reader, URL } from "./reading.js";
import { defer, expect, scenario } from "./scenario.js";

const PASSWORD = need("POSTHOUSE_PASSWORD");
const HEADERS = { "x-posthouse-request": "1" };

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

async function checkLayout(page, name) {
  await assertAccessible(page);
  await shot(page, `webmail-${name}`);
  await page.setViewportSize({ width: 390, height: 800 });
  await assertFits(page);
  await shot(page, `webmail-${name}-phone`);
  await page.setViewportSize(DESK);
}

/** Each function gives anna access to a mailbox, and returns the mailbox's user name. */
const MAILBOXES = {
  own: async () => "anna",
  async delegated() {
    const owner = await newUser("bob");
    await api("POST", `/users/${owner}/folders/0/shares`, { who: "anna", access: "write" });
    return "bob";
  },
  async shared() {
    const { id } = await api("POST", "/shared-mailboxes", { name: "support", members: ["anna"] });
    defer(() => api("DELETE", `/users/${id}?remove_mailbox=true`));
    return "support";
  },
};

/** Puts messages into the Inbox of a mailbox of the given kind, oldest first, and opens it. */
async function openInbox(kind, messages, options) {
  await newUser("anna");
  const address = `${await MAILBOXES[kind]()}@example.test`;
  const anna = await reader(browser, "anna", options);
  const { accounts } = await (await anna.context.request.get(`${URL}/jmap/session`)).json();
  const accountId = Object.keys(accounts).find((id) => accounts[id].name === address);
  const folders = (await anna.call("Mailbox/get", { accountId })).list;
  const inbox = folders.find(({ role }) => role === "inbox").id;
  for (const [index, message] of messages.entries()) {
    const upload = await anna.context.request.post(`${URL}/jmap/upload/${accountId}`, {
      headers: { ...HEADERS, "content-type": "message/rfc822" },
      data: Buffer.from(letter(message)),
    });
    const email = {
      blobId: (await upload.json()).blobId,
      mailboxIds: { [inbox]: true },
      keywords: { $seen: true },
      receivedAt: `2026-03-02T10:0${index}:00Z`,
    };
    await anna.call("Email/import", { accountId, emails: { email } });
  }
  await anna.page.goto(kind === "own" ? URL : `${URL}/mail/${accountId}/${inbox}`);
  return anna;
}

const scheduling = (method) => [
  { name: "invite.ics", type: `text/calendar; method=${method}`, bytes: "BEGIN:VCALENDAR" },
];

for (const kind of Object.keys(MAILBOXES)) {
  scenario(`rows mark importance and meeting messages in the ${kind} mailbox`, async () => {
    const anna = await openInbox(kind, [
      { subject: "Lunch", files: scheduling("REQUEST") },
      { subject: "Accepted: Review", files: scheduling("REPLY") },
      { subject: "Audit", id: "audit", more: ["Priority: urgent"], files: scheduling("REQUEST") },
      { subject: "Re: Audit", answers: "audit", files: scheduling("CANCEL") },
      { subject: "Re: Audit", answers: "audit" },
      { subject: "Outage", more: ["X-MSMail-Priority: High"] },
      { subject: "Newsletter", more: ["Importance: low"] },
    ]);
    const marks = (within) =>
      within.getByRole("img").evaluateAll((all) => all.map((mark) => mark.ariaLabel));
    for (const [subject, expected] of [
      ["Lunch", ["Invitation"]],
      ["Review", ["Meeting response"]],
      ["Audit", ["High importance", "Meeting cancellation"]],
      ["Outage", ["High importance"]],
      ["Newsletter", []],
    ]) {
      await expect(anna.row(subject)).toHaveAccessibleName(new RegExp(expected.join(", ")));
      assert.deepEqual(await marks(anna.row(subject)), expected);
    }
    await anna.row("Outage").click();
    await expect(anna.shown.getByText("High importance")).toBeVisible();
    if (kind === "own") await checkLayout(anna.page, "marks");
    await anna.row("Audit").click();
    await expect
      .poll(() => marks(anna.shown.locator(".mail-folded").first()))
      .toEqual(["High importance", "Invitation", "has attachment"]);
  });
}

scenario("a private message is marked in the list and in the reading pane", async () => {
  const anna = await openInbox("own", [
    { subject: "Lunch" },
    { subject: "Diagnosis", more: ["Sensitivity: Private"] },
  ]);
  const mark = (subject) => anna.row(subject).getByRole("img", { name: "Private" });
  await expect(mark("Diagnosis")).toBeVisible();
  await expect(anna.row("Diagnosis")).toHaveAccessibleName(/, Private/);
  await expect(mark("Lunch")).toHaveCount(0);
  await anna.row("Diagnosis").click();
  await expect(anna.shown.getByText("Private", { exact: true })).toBeVisible();
});

scenario("a link to a file share shows its path, which can be copied", async () => {
  const html = String.raw`<p>See <a href="file:///\\files\Q1%20plan\&lt;b&gt;.xlsx">the plan</a>.</p>
    <p><a href="\\files\archive">\\files\archive</a></p>`;
  const permissions = ["clipboard-read", "clipboard-write"];
  const anna = await openInbox("own", [{ subject: "Plan", html }], { permissions });
  const path = String.raw`\\files\Q1 plan\<b>.xlsx`;
  await anna.row("Plan").click();
  const copy = anna.text().getByRole("button", { name: "Copy path" });
  await expect(copy).toHaveCount(2);
  await expect(anna.text().getByText(path)).toBeVisible();
  await expect(anna.text().getByText(String.raw`\\files\archive`)).toHaveCount(1);
  await expect(anna.text().locator("[href]")).toHaveCount(0);
  await copy.first().press("Enter");
  await expect(anna.notice(`Copied: ${path}`)).toBeVisible();
  assert.equal(await anna.page.evaluate(() => navigator.clipboard.readText()), path);
  await checkLayout(anna.page, "file-share");
});

async function enterPassword(page, name) {
  await page.getByLabel("Name or address").fill(name);
  await page.getByRole("textbox", { name: "Password" }).fill(PASSWORD);
  await page.getByRole("button", { name: "Sign in", exact: true }).click();
}

scenario("a user stays signed in after a required second step", async () => {
  await overrideSetting("http.persistent_session_days", 14);
  const id = await newUser("anna");
  const group = await api("POST", "/groups", { name: "travellers", members: [id] });
  defer(() => api("DELETE", `/groups/${group.id}`));
  await api("PUT", "/two-factor-policy", { groups: [group.id], grace_days: 0 });
  defer(() => api("PUT", "/two-factor-policy", { groups: [], grace_days: 0 }));
  const { page, context } = await open(browser, URL);
  await page.goto(URL);
  const stay = page.getByRole("checkbox", { name: "Stay signed in" });
  await stay.check();
  await expect(page.getByText("For up to 14 days")).toBeVisible();
  await page.getByLabel("This is a public computer").check();
  await expect(stay).not.toBeChecked();
  await page.getByLabel("This is a public computer").uncheck();
  await checkLayout(page, "stay-signed-in");
  const enrolment = page.waitForResponse(/second-step\/enrolment/);
  await enterPassword(page, "anna");
  await page.getByLabel("Verification code").fill(codeOf((await (await enrolment).json()).secret));
  await page.keyboard.press("Enter");
  await page.getByRole("button", { name: "Continue" }).click();
  await page.getByRole("link", { name: /^Inbox/ }).waitFor();
  const cookie = (await context.cookies()).find(({ name }) => name === "__Host-posthouse");
  assert.equal(Math.round((cookie.expires - Date.now() / 1000) / 86_400), 14);
});

scenario("staying signed in is not offered if it is off, or for administration", async () => {
  const { page } = await open(browser, URL);
  for (const [days, path] of [
    [0, "/"],
    [14, "/admin/"],
  ]) {
    await overrideSetting("http.persistent_session_days", days);
    await page.goto(URL + path);
    await page.getByLabel("Name or address").waitFor();
    await expect(page.getByLabel("Stay signed in")).toHaveCount(0);
  }
});

scenario("the admin console asks for a new sign-in when the rights have expired", async () => {
  const { page } = await signedIn(browser);
  // The shortest session lifetime is five minutes, so the server's answer is changed instead.
  await page.route(`${URL}/api/v1/session`, async (route) => {
    const session = await (await route.fetch()).json();
    await route.fulfill({ json: { ...session, rights: "none", admin_rights_expired: true } });
  });
  await page.goto(`${URL}/admin/users`);
  await expect(page.getByRole("heading", { name: "Sign in", level: 1 })).toBeVisible();
  await page.unroute(`${URL}/api/v1/session`);
  await enterPassword(page, "admin");
  await expect(page.getByRole("heading", { name: "Dashboard", level: 1 })).toBeVisible();
});

scenario("a delegate is added, changed and removed in one step each", async () => {
  await newUsers("anna", "bob", "chen");
  const anna = await person(browser, "anna", "UTC", { path: "/settings/sharing" });
  const bob = await person(browser, "bob", "UTC", { path: null });
  const chen = await person(browser, "chen", "UTC", { path: null });
  const { page, dialog } = anna;
  await anna.button("Add delegate").click();
  await dialog.getByLabel("New delegate").fill("nobody");
  await page.keyboard.press("Enter");
  await expect(dialog.getByRole("alert")).toContainText("global address list");
  await dialog.getByLabel("New delegate").fill("bob");
  await dialog.getByLabel("Inbox").selectOption("can view");
  await dialog.getByRole("radio", { name: "Only the delegate" }).check();
  await checkLayout(page, "delegate-form");
  await anna.button("Save").click();
  const row = page.getByRole("table", { name: "Delegates" }).getByRole("row", { name: /Bob/ });
  await expect(row).toHaveText(/can edit.*can view.*no access.*can edit.*Only the delegate/);
  await checkLayout(page, "delegates");
  const senders = async () => {
    const data = {
      using: ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:submission"],
      methodCalls: [["Identity/get", { accountId: "me" }, "0"]],
    };
    const response = await bob.context.request.post(API, { headers: HEADERS, data });
    return (await response.json()).methodResponses[0][1].list.map(({ email }) => email);
  };
  assert.ok((await senders()).includes("anna@example.test"));

  const [calendar] = await chen.folders("Calendar");
  const event = {
    calendarIds: { [calendar.id]: true },
    title: "Review",
    start: `${futureMonday()}T10:00:00`,
    duration: "PT1H",
    timeZone: "UTC",
    participants: {
      anna: { calendarAddress: "mailto:anna@example.test", roles: { attendee: true } },
    },
  };
  await chen.jmap("CalendarEvent/set", { create: { event }, sendSchedulingMessages: true });
  await bob.visit();
  await expect(bob.row("Review")).toHaveAccessibleName(/Invitation$|Invitation, /);
  await expect.poll(async () => (await anna.folder("trash")).totalEmails).toBe(1);
  assert.equal((await anna.folder("inbox")).totalEmails, 0);

  await row.getByRole("button").click();
  await dialog.getByRole("combobox", { name: "Calendar" }).selectOption("can view");
  await expect(dialog.getByRole("radio", { name: "Only the delegate" })).toBeDisabled();
  await anna.button("Save").click();
  await expect(row).toHaveText(/can view.*can view.*The delegate and me/);

  await page.goto(URL);
  await anna.button("More actions for Inbox").click();
  await page.getByRole("menuitem", { name: "New subfolder…" }).click();
  await expect(dialog).toContainText("Like “Inbox”, the new folder is shared with Bob Example.");
  await dialog.getByRole("textbox", { name: "Name" }).fill("Salaries");
  await anna.button("Save").click();
  await expect(dialog).toHaveCount(0);
  await anna.put("Projects", { subject: "Bridge" });
  const { accountId } = await bob.call("Mailbox/get", { ids: [] });
  const shareWith = { [accountId]: { mayReadItems: true } };
  await anna.call("Mailbox/set", {
    update: { [(await anna.folder("Projects")).id]: { shareWith } },
  });

  let release;
  const released = new Promise((resolve) => (release = resolve));
  await page.route("**/session/calendars", (route) => released.then(() => route.fallback()));
  await page.goto(`${URL}/settings/sharing`);
  await row.getByRole("button").click();
  await expect(dialog).toContainText("These subfolders inherit the permissions: INBOX/Salaries");
  await anna.button("Remove").click();
  const question = page.getByRole("dialog", { name: "Remove Bob Example?" });
  await expect(anna.button("Remove", question)).toBeDisabled();
  release();
  const others = question.getByLabel("Also end these shares: Projects", { exact: true });
  await expect(others).toBeChecked();
  await anna.button("Remove", question).click();
  await expect(row).toHaveCount(0);
  await expect(dialog).toHaveCount(0);
  assert.deepEqual(await senders(), ["bob@example.test"]);
  const { accounts } = await (await bob.context.request.get(`${URL}/jmap/session`)).json();
  assert.ok(Object.values(accounts).every(({ name }) => name !== "anna@example.test"));
});
