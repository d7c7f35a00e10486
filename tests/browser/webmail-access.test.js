// Tests rules, snoozing, recovery, scheduled mail and Web Push in delegated and shared mailboxes.
import { after, before } from "node:test";

import { assertAccessible, assertFits, DESK, launch, shot } from "./browser.js";
import { api, overrideSetting } from "./console.js";
import { newUsers } from "./new-users.js";
import { API, letter, reader, URL } from "./reading.js";
import { defer, expect, scenario } from "./scenario.js";
import { deliver } from "./smtp.js";

const headers = { "x-posthouse-request": "1" };
const USING = ["core", "mail", "submission", "vacationresponse"].map(
  (name) => `urn:ietf:params:jmap:${name}`,
);

let browser;

before(async () => {
  browser = await launch();
});
after(() => browser?.close());

/** Each function gives anna and bob access to a mailbox, and returns it. */
const MAILBOXES = {
  async delegated(bob, access) {
    await api("POST", `/users/${bob}/folders/0/shares`, { who: "anna@example.test", access });
    await api("POST", `/users/${bob}/delegates`, { who: "anna@example.test" });
    return { id: bob, address: "bob@example.test", name: "Bob Example" };
  },
  async shared() {
    const fields = { name: "support", display_name: "Example Support", members: ["anna", "bob"] };
    const { id } = await api("POST", "/shared-mailboxes", fields);
    defer(() => api("DELETE", `/users/${id}?remove_mailbox=true`));
    return { id, address: "support@example.test", name: "Example Support" };
  },
};

/** Signs in anna and bob. The result's `call` and `add` act as bob, who sees the whole mailbox. */
async function setUp(kind, access = "own") {
  const [, bobId] = await newUsers("anna", "bob");
  const mailbox = await MAILBOXES[kind](bobId, access);
  const accountId = `a${mailbox.id.replaceAll("-", "")}`;
  const anna = await reader(browser, "anna");
  const bob = await reader(browser, "bob");
  const callAs = async ({ context }, method, args) => {
    const data = { using: USING, methodCalls: [[method, { accountId, ...args }, "0"]] };
    return (await (await context.request.post(API, { headers, data })).json())
      .methodResponses[0][1];
  };
  const call = (method, args) => callAs(bob, method, args);
  const folderId = async (role) => (await call("Mailbox/query", { filter: { role } })).ids[0];
  async function add(role, message, keywords = {}) {
    const upload = await bob.context.request.post(`${URL}/jmap/upload/${accountId}`, {
      headers: { ...headers, "content-type": "message/rfc822" },
      data: Buffer.from(letter(message)),
    });
    const { blobId } = await upload.json();
    const email = { blobId, mailboxIds: { [await folderId(role)]: true }, keywords };
    return (await call("Email/import", { emails: { email } })).created.email.id;
  }
  async function subjectsIn(role) {
    const { ids } = await call("Email/query", { filter: { inMailbox: await folderId(role) } });
    return (await call("Email/get", { ids, properties: ["subject"] })).list
      .map(({ subject }) => subject)
      .sort();
  }
  const visit = (role) => anna.page.goto(`${URL}/mail/${accountId}/${role}`);
  return { ...mailbox, accountId, anna, bob, call, callAs, folderId, add, subjectsIn, visit };
}

async function inspect(page, name) {
  await assertAccessible(page);
  await shot(page, `access-${name}`);
  await page.setViewportSize({ width: 390, height: 780 });
  await assertFits(page);
  await shot(page, `access-${name}-phone`);
  await page.setViewportSize(DESK);
}

for (const kind of ["delegated", "shared"]) {
  scenario(`the automatic reply, rules and blocked senders of a ${kind} mailbox`, async () => {
    const { anna, accountId, address, name, call, add, subjectsIn, visit } = await setUp(kind);
    const { page } = anna;
    const isReplying = async (id) =>
      (await call("VacationResponse/get", { accountId: id })).list[0].isEnabled;
    await page.goto(`${URL}/settings/out-of-office`);
    await page
      .getByLabel("Mailbox", { exact: true })
      .selectOption({ label: `${name} (${address})` });
    await page.waitForURL(/mailbox=/);
    await page.getByRole("switch", { name: "Send automatic replies" }).check();
    await page.getByRole("textbox", { name: "Reply text" }).fill("Closed today");
    await anna.button("Save").click();
    await page.getByText("Saved", { exact: true }).waitFor();
    expect(await isReplying(accountId)).toBe(true);
    await inspect(page, `reply-${kind}`);
    await page.getByLabel("Mailbox", { exact: true }).selectOption({ label: "My mailbox" });
    await expect(page.getByRole("switch", { name: "Send automatic replies" })).not.toBeChecked();

    await add("inbox", { subject: "Advert" });
    await visit("inbox");
    await page.getByText(`${name}: Automatic replies are on.`).waitFor();
    await shot(page, `access-banner-${kind}`);
    await anna.button("Turn off").click();
    await expect.poll(() => isReplying(accountId)).toBe(false);

    await anna.row(/Advert/).click();
    const choose = async (item) => {
      await anna.shown.getByRole("button", { name: "Carla Weiss", exact: true }).click();
      await page.getByRole("menuitem", { name: item }).click();
    };
    await choose("Block sender");
    await anna.notice(`${name}: New mail from`).waitFor();
    await choose("Create rule");
    const dialog = page.getByRole("dialog");
    await dialog.getByLabel("Folder", { exact: true }).selectOption("Archive");
    await dialog.getByRole("button", { name: "Save" }).click();
    await expect(dialog).toBeHidden();
    await expect(page.getByLabel("Mailbox", { exact: true })).toHaveValue(accountId);
    await expect(page.getByLabel("Blocked senders")).toHaveValue("carla@paper.example");
    await inspect(page, `rules-${kind}`);
    await deliver(address, 1, { from: "carla@paper.example", subject: "Blocked" });
    await expect.poll(() => subjectsIn("junk")).toEqual(["Blocked"]);
    await page.getByLabel("Mailbox", { exact: true }).selectOption({ label: "My mailbox" });
    await page.getByText("There are no rules").waitFor();
    await expect(page.getByLabel("Blocked senders")).toHaveValue("");
  });

  scenario(`a message snoozed in a ${kind} mailbox returns for everybody`, async () => {
    const { anna, call, add, subjectsIn, visit } = await setUp(kind, "write");
    const id = await add("inbox", { subject: "Later" });
    await visit("inbox");
    await anna.row(/Later/).click();
    await anna.heading("Later").waitFor();
    await anna.keys("b");
    await anna.page.getByRole("button", { name: /Next week/ }).click();
    await expect.poll(() => subjectsIn("inbox")).toEqual([]);
    const [email] = (await call("Email/get", { ids: [id], properties: ["snoozed"] })).list;
    expect(Date.parse(email.snoozed.until)).toBeGreaterThan(Date.now());
    // The server's job runs only every 30 seconds, so this message is marked as it would mark one.
    await add("inbox", { subject: "Back again" }, { $new: true });
    await expect(anna.page.getByRole("group", { name: "Returned from snooze" })).toContainText(
      "Back again",
    );
  });

  scenario(`deleted items of a ${kind} mailbox are recovered`, async () => {
    const { anna, id, add, subjectsIn, call, visit } = await setUp(kind);
    const { page } = anna;
    const secret = await add("trash", { subject: "Secret", more: ["Sensitivity: Private"] });
    await call("Email/set", { destroy: [secret] });
    await add("trash", { subject: "Invoice" });
    await visit("trash");
    await anna.row(/Invoice/).waitFor();
    await anna.button("Empty").click();
    await expect(page.getByRole("dialog")).toContainText("can be recovered for 30 days");
    await page
      .getByRole("dialog")
      .getByRole("button", { name: /^(Empty|Delete)/ })
      .click();
    await expect.poll(() => subjectsIn("trash")).toEqual([]);
    await anna.button("Recover…").click();
    await page.getByRole("checkbox", { name: /Invoice/ }).check();
    await expect(page.getByText("Secret")).toHaveCount(kind === "shared" ? 1 : 0);
    await expect(anna.button("Purge")).toBeHidden();
    await inspect(page, `recover-${kind}`);
    await anna.button("Recover selected").click();
    await page.getByText("1 item was recovered").waitFor();

    const path = `${URL}/api/v1/session/mailboxes/${id}/recoverable-items`;
    const recover = (data) => anna.context.request.post(`${path}/recover`, { headers, data });
    const [hidden] = (await api("GET", `/users/${id}/recoverable-items`)).items;
    if (kind === "shared") {
      expect((await recover({ items: [hidden.id], to: "Who did what" })).status()).toBe(422);
    } else {
      expect((await (await recover({ items: [hidden.id] })).json()).items).toBe(0);
      expect((await recover({ all: true })).status()).toBe(422);
      const found = await (await anna.context.request.get(`${path}?search=Secret&limit=1`)).json();
      expect([found.items, found.next ?? null]).toEqual([[], null]);
      expect((await (await anna.context.request.get(`${path}/folders`)).json()).items).toEqual([]);
    }
    expect(await subjectsIn("trash")).toEqual(["Invoice"]);
  });

  scenario(
    `a reply that a colleague has scheduled from a ${kind} mailbox is cancelled`,
    async () => {
      const { anna, bob, address, call, callAs, folderId, add, subjectsIn } = await setUp(kind);
      const { page } = bob;
      await page.goto(`${URL}/settings/waiting`);
      await page.getByText("No messages are scheduled.").waitFor();
      const original = await add("inbox", { subject: "Order", id: "order" }, { $answered: true });
      const reply = {
        subject: "Re: Order",
        answers: "order",
        from: address,
        to: "chen@example.test",
      };
      const emailId = await add("drafts", reply, { $draft: true });
      const identity = (await callAs(anna, "Identity/get")).list.find(
        ({ email }) => email === address,
      );
      const envelope = {
        mailFrom: { email: address, parameters: { HOLDFOR: "86400" } },
        rcptTo: [{ email: reply.to }],
      };
      await callAs(anna, "EmailSubmission/set", {
        create: { reply: { identityId: identity.id, emailId, envelope } },
        onSuccessUpdateEmail: {
          "#reply": { mailboxIds: { [await folderId("sent")]: true }, keywords: {} },
        },
      });
      await page.getByText(`Scheduled by Anna Example from ${address}`).waitFor();
      await inspect(page, `scheduled-${kind}`);
      await bob.button("Cancel send").click();
      await expect(page.getByLabel("Subject")).toHaveValue("Re: Order");
      // The owner of the delegated mailbox has only one sender address.
      if (kind === "shared") await expect(page.getByLabel("From", { exact: true })).toBeVisible();
      expect(await subjectsIn("drafts")).toEqual(["Re: Order"]);
      expect((await call("Email/get", { ids: [original] })).list[0].keywords).toEqual({});
      expect((await callAs(anna, "EmailSubmission/get")).list[0].undoStatus).toBe("canceled");
      await anna.visit();
      await expect(anna.row(/A scheduled message was not sent/)).toContainText(
        "Bob Example cancelled",
      );
    },
  );
}

scenario("a delegate without full access is offered no settings of the mailbox", async () => {
  const { anna, add, visit } = await setUp("delegated", "write");
  const { page } = anna;
  await add("trash", { subject: "Advert" });
  await visit("trash");
  await anna.row(/Advert/).click();
  await anna.shown.getByRole("button", { name: "Carla Weiss", exact: true }).click();
  await page.getByRole("menuitem", { name: "Copy address" }).waitFor();
  await expect(page.getByRole("menuitem", { name: /Block sender|Create rule/ })).toHaveCount(0);
  await expect(anna.button("Recover…")).toBeHidden();
  await page.goto(`${URL}/settings/recover`);
  await page.getByText("Only your own mailbox is shown.").waitFor();
});

scenario("Web Push for another mailbox is off until it is chosen", async () => {
  await overrideSetting("http.web_push", true);
  const { anna, accountId, name } = await setUp("shared");
  await anna.call("Preferences/set", { update: { singleton: { notifyNewMail: true } } });
  await anna.page.goto(`${URL}/settings`);
  const choice = anna.page.getByRole("checkbox", { name });
  await expect(choice).not.toBeChecked();
  await choice.check();
  await expect
    .poll(async () => (await anna.call("Preferences/get")).list[0].pushMailboxes)
    .toEqual([accountId]);
  await inspect(anna.page, "push");
});
