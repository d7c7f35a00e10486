// Tests drafts in shared and delegated mailboxes, the Outbox, and writing on a poor connection.
import { after, before } from "node:test";

import { assertAccessible, launch, shot } from "./browser.js";
import { api } from "./console.js";
import { OUTLOOK, picture } from "./letters.js";
import { newUsers } from "./new-users.js";
import { reader, until, URL } from "./reading.js";
import { defer, expect, scenario } from "./scenario.js";
import { startStallingProxy } from "./stalling-proxy.js";

const PHONE = { width: 390, height: 780 };
const SECOND_REPLY = "Bob Example replied while you were writing.";

let browser;

before(async () => {
  browser = await launch(["--ignore-certificate-errors"]);
});
after(() => browser?.close());

/** Signs a user in, and adds helpers for the editor and for the mailbox of `owner`. */
async function writer(name, owner, options) {
  const user = await reader(browser, name, options);
  const { page, call } = user;
  const { accounts } = await (await user.context.request.get(`${URL}/jmap/session`)).json();
  const accountId = Object.keys(accounts).find(
    (id) => accounts[id].name === `${owner}@example.test`,
  );
  const folderId = async (role, account = accountId) =>
    (await call("Mailbox/get", { accountId: account })).list.find((one) => one.role === role).id;
  const editor = page.locator(".compose:visible");
  const body = editor.locator(".compose-text");

  async function stored(role, account = accountId) {
    const { ids } = await call("Email/query", {
      accountId: account,
      filter: { inMailbox: await folderId(role, account) },
    });
    const properties = ["subject", "keywords", "attachments", "bodyValues"];
    return (
      await call("Email/get", { accountId: account, ids, properties, fetchTextBodyValues: true })
    ).list;
  }
  async function receive(subject) {
    const message = {
      subject,
      from: [{ email: "chen@example.test" }],
      to: [{ email: `${owner}@example.test` }],
      mailboxIds: { [await folderId("inbox")]: true },
      textBody: [{ partId: "1" }],
      bodyValues: { 1: { value: "Hello" } },
    };
    return (await call("Email/set", { accountId, create: { message } })).created.message.id;
  }
  async function beginReply(id, text) {
    await page.goto(`${URL}/mail/${accountId}/${await folderId("inbox")}/${id}`);
    await user.shown.getByRole("article").first().waitFor();
    await user.shown
      .getByRole("button", { name: /^Reply( \(r\))?$/ })
      .first()
      .click();
    await expect(body).toBeFocused();
    await page.keyboard.type(text);
  }
  async function save() {
    await body.press("Control+s");
    await editor.getByText("Saved", { exact: true }).waitFor();
  }
  async function send(label = "Send") {
    await user.button(label).click();
    await user.notice("Message sent.").waitFor();
  }
  const subjectsIn = async (role, account) =>
    (await stored(role, account)).map(({ subject }) => subject);
  return {
    ...user,
    accountId,
    editor,
    body,
    folderId,
    stored,
    subjectsIn,
    receive,
    beginReply,
    save,
    send,
  };
}

const resetUsers = () => newUsers("anna", "bob", "chen");

async function createSupport() {
  const mailbox = await api("POST", "/shared-mailboxes", {
    name: "support",
    members: ["anna", "bob"],
  });
  defer(() => api("DELETE", `/users/${mailbox.id}?remove_mailbox=true`));
}

/** Makes anna a delegate of bob. Returns a function that sets her rights on one of his folders. */
async function createDelegate(bobId) {
  await api("POST", `/users/${bobId}/delegates`, { who: "anna@example.test" });
  const bob = await writer("bob", "bob");
  const [principal] = (await bob.call("Principal/query", { filter: { text: "anna" } })).ids;
  const share = async (role, mayAddItems) => {
    const shareWith = { [principal]: { mayReadItems: true, mayAddItems } };
    await bob.call("Mailbox/set", { update: { [await bob.folderId(role)]: { shareWith } } });
  };
  for (const role of ["inbox", "drafts", "sent"]) await share(role, true);
  return share;
}

async function attach(user) {
  const chooser = user.page.waitForEvent("filechooser");
  await user.button("Attach files").click();
  await (
    await chooser
  ).setFiles({ name: "offer.pdf", mimeType: "application/pdf", buffer: Buffer.from("the offer") });
}

for (const [kind, owner] of [
  ["own", "anna"],
  ["delegated", "bob"],
  ["shared", "support"],
]) {
  scenario(
    `a reply is saved in the ${kind} mailbox, and sending it from Drafts marks the original`,
    async () => {
      const [, bobId] = await resetUsers();
      if (kind === "shared") await createSupport();
      if (kind === "delegated") await createDelegate(bobId);
      const anna = await writer("anna", owner);
      await anna.beginReply(await anna.receive("Price"), "Ten euros.");
      await attach(anna);
      await anna.button("Save and close").click();
      await anna.notice("Draft saved.").waitFor();
      expect(await anna.subjectsIn("drafts")).toEqual(["Re: Price"]);

      const colleague = kind === "own" ? anna : await writer("bob", owner);
      await colleague.page.goto(`${URL}/mail/${anna.accountId}/${await anna.folderId("drafts")}`);
      await colleague.row(/Price/).click();
      await expect(colleague.body).toContainText("Ten euros.");
      await colleague.send();
      await expect.poll(async () => (await anna.stored("inbox"))[0].keywords.$answered).toBe(true);
      expect((await anna.stored("sent")).map(({ attachments }) => attachments[0].size)).toEqual([
        9,
      ]);
      expect(await anna.subjectsIn("drafts")).toEqual([]);
      expect(await anna.subjectsIn("drafts", "me")).toEqual([]);
    },
  );
}

scenario(
  "a draft follows its sender, and returns to the user's Drafts without write access",
  async () => {
    const [, bobId] = await resetUsers();
    const share = await createDelegate(bobId);
    const anna = await writer("anna", "bob");
    const counts = async () => [
      (await anna.stored("drafts", "me")).length,
      (await anna.stored("drafts")).length,
    ];
    const writeAs = (name) =>
      anna.editor.getByLabel("From", { exact: true }).selectOption({ label: name });
    await anna.beginReply(await anna.receive("Price"), "Ten euros.");
    await attach(anna);
    await anna.save();
    expect(await counts()).toEqual([0, 1]);

    await anna.button("Message options").click();
    await anna.page.getByRole("menuitem", { name: "Save as template" }).click();
    await anna.button("Save").click();
    await anna.notice("Template saved.").waitFor();
    expect((await anna.folder("Templates")).totalEmails).toBe(1);

    const [own, delegated] = await anna.editor
      .getByLabel("From", { exact: true })
      .locator("option")
      .allInnerTexts();
    await writeAs(own);
    await expect.poll(counts).toEqual([1, 0]);
    await writeAs(delegated);
    await expect.poll(counts).toEqual([0, 1]);

    await share("drafts", false);
    await anna.body.pressSequentially("More. ");
    await expect
      .poll(async () =>
        (await anna.stored("drafts", "me")).map(({ attachments }) => attachments[0].size),
      )
      .toEqual([9]);
    await anna.send();
    await expect.poll(() => anna.subjectsIn("sent", "me")).toEqual(["Re: Price"]);
  },
);

scenario("a member is asked before a second reply is sent", async () => {
  await resetUsers();
  await createSupport();
  const anna = await writer("anna", "support");
  const bob = await writer("bob", "support");
  const id = await anna.receive("Refund");
  // The mailbox receives its copy only after the undo period.
  for (const member of [anna, bob]) {
    await member.call("Preferences/set", { update: { singleton: { undoSeconds: 0 } } });
  }
  await anna.beginReply(id, "Yes.");
  await bob.beginReply(id, "No.");
  await attach(bob);
  await bob.save();
  await bob.send();
  await expect.poll(() => bob.subjectsIn("sent")).toEqual(["Re: Refund"]);
  expect((await bob.stored("sent", "me")).map(({ attachments }) => attachments[0].size)).toEqual([
    9,
  ]);
  await anna.button("Send").click();
  await anna.editor.getByRole("alertdialog").getByText(SECOND_REPLY).waitFor();
  // A button that has scrolled partly under the sticky bar would count as too small.
  await anna.page.getByRole("group", { name: "Team inbox" }).evaluate((bar) => {
    for (let element = bar; element; element = element.parentElement) element.scrollTop = 0;
  });
  await assertAccessible(anna.page);
  await shot(anna.page, "drafts-second-reply");
  expect(await anna.subjectsIn("sent")).toHaveLength(1);
  await anna.send("Send anyway");
  await expect.poll(() => anna.subjectsIn("sent")).toHaveLength(2);
  expect(await anna.subjectsIn("drafts")).toEqual([]);
});

scenario("on a phone, Back closes the editor, and unsent messages wait in the Outbox", async () => {
  await resetUsers();
  const anna = await writer("anna", "anna", { viewport: PHONE });
  const { page } = anna;
  await anna.receive("Price");
  await anna.visit();
  await anna.row(/Price/).click();
  await anna.button("Reply").last().click();
  await anna.body.pressSequentially("Ten euros.");
  await page.evaluate(() => history.back());
  await anna.notice("Draft saved.").waitFor();
  await expect(anna.editor).toHaveCount(0);
  await expect(anna.heading("Price")).toBeVisible();
  await page.evaluate(() => history.back());
  await expect(anna.row(/Price/)).toBeVisible();

  let isConnected = false;
  anna.expected.push(/ERR_FAILED/);
  await page.route("**/jmap/api", (route) =>
    !isConnected && route.request().postData().includes("Email/set")
      ? route.abort()
      : route.fallback(),
  );
  for (const subject of ["First", "Second"]) {
    await anna.button("New message").click();
    await anna.editor.getByLabel("To", { exact: true }).fill("chen@example.test");
    await anna.editor.getByLabel("Subject", { exact: true }).fill(subject);
    await anna.button("Send").click();
    await expect(anna.editor).toHaveCount(0);
  }
  await page.getByText("Outbox (2)").waitFor();
  page.on("dialog", (dialog) => dialog.accept());
  await page.reload();
  await page.getByText("Outbox (2)").waitFor();
  await anna.button("New message").click({ trial: true });
  await shot(page, "drafts-outbox-closed");
  await page.locator(".compose-outbox summary").press("Enter");
  await assertAccessible(page);
  await shot(page, "drafts-outbox");
  await page
    .getByRole("listitem")
    .filter({ hasText: "Second" })
    .getByRole("button", { name: "Keep writing" })
    .click();
  await anna.editor.getByLabel("Subject", { exact: true }).fill("Corrected");
  await anna.button("Send").click();
  await expect(anna.editor).toHaveCount(0);
  isConnected = true;
  await page.evaluate(() => dispatchEvent(new Event("online")));
  await expect(page.locator(".compose-outbox")).toHaveCount(0);
  expect((await anna.subjectsIn("sent")).sort()).toEqual(["Corrected", "First"]);
});

/** The details of a message are stored after its body. */
const hasStoredMessage = (page) =>
  page.evaluate(async () => {
    const name = (await caches.keys()).find((one) => one.startsWith("posthouse-mail-"));
    if (!name) return false;
    const result = (request) =>
      new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
    const database = await result(indexedDB.open(name));
    const count = await result(database.transaction("details").objectStore("details").count());
    database.close();
    return count > 0;
  });

scenario("stored mail is read and answered on a stalled connection", async () => {
  await resetUsers();
  const { proxy, stall } = await startStallingProxy();
  const anna = await writer("anna", "anna", { serviceWorkers: "allow", proxy });
  const { page } = anna;
  await anna.put("inbox", { subject: "Paper", html: OUTLOOK });
  await anna.visit();
  await until(() => hasStoredMessage(page));
  await anna.button("New message").click();
  await anna.button("Discard").click();

  stall();
  await page.reload();
  await anna.row(/Paper/).click();
  await anna.text().getByText("Which paper?").waitFor();
  await page.emulateMedia({ colorScheme: "dark" });
  await expect(anna.shown.locator('.mail-frame[data-state="shown"] iframe')).toHaveAttribute(
    "src",
    /dark=1/,
  );
  await anna.text().getByText("Which paper?").waitFor();
  await anna.button("Reply").last().click();
  await expect(anna.body.locator("p", { hasText: "Which paper?" })).toHaveCSS(
    "margin-bottom",
    "0px",
  );
  await anna.button("Send").click();
  await page.getByText("Outbox (1)").waitFor();
  await shot(page, "drafts-stalled");
});

scenario("stored mail is removed when the session has ended elsewhere", async () => {
  await resetUsers();
  const anna = await writer("anna", "anna", { serviceWorkers: "allow" });
  const { page } = anna;
  await anna.put("inbox", { subject: "Paper", html: OUTLOOK });
  await anna.visit();
  await until(() => hasStoredMessage(page));
  await page.context().clearCookies();
  await page.reload();
  const countRecords = () =>
    page.evaluate(async () => {
      const result = (request) =>
        new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
      const all = await indexedDB.databases();
      const { name } = all.find((one) => one.name.startsWith("posthouse-mail-"));
      const database = await result(indexedDB.open(name));
      const count = (store) => result(database.transaction(store).objectStore(store).count());
      const counts = await Promise.all(["folders", "lists", "details"].map(count));
      database.close();
      return counts;
    });
  await expect.poll(countRecords).toEqual([0, 0, 0]);
});

scenario("a link around an image is in the plain-text part", async () => {
  await resetUsers();
  const anna = await writer("anna", "anna");
  const image = `data:image/png;base64,${Buffer.from(picture(8, 8, [0, 0, 0], [9, 9, 9])).toString("base64")}`;
  const [id] = await anna.put("inbox", {
    subject: "Shop",
    html: `<a href="https://shop.example/offer"><img src="${image}"></a>`,
  });
  await anna.beginReply(id, "Thanks.");
  await anna.save();
  expect(JSON.stringify((await anna.stored("drafts"))[0].bodyValues)).toContain(
    "<https://shop.example/offer>",
  );
});
