// Getting things back: the bin in the webmail and in the administration, rules for clean-out, kept mailboxes. Needs admin and bob.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, assertFits, go, launch, PHONE, shot } from "./browser.js";
import { newUser } from "./new-users.js";
import { reader, until, URL } from "./reading.js";
import { defer, scenario } from "./scenario.js";
import { becomes, eventually } from "./waiting.js";

const HOSTILE = '<img src="https://stranger.invalid/x" onerror="alert(1)">';

let browser;
before(async () => { browser = await launch(); });
after(() => browser?.close());

async function api(tab, method, path, data) {
  const answer = await tab.context.request.fetch(`${URL}/api/v1${path}`, { method, data, headers: { "x-posthouse-request": "1" } });
  return { status: answer.status(), body: answer.status() === 204 ? undefined : await answer.json() };
}

/** Signs in as the administrator, and waits until the node keeps deleted items. */
async function administrator() {
  const admin = await reader(browser, "admin");
  await until(async () => (await api(admin, "GET", "/session/retention")).body.bin === 30);
  return admin;
}

/** A new user anna, who has deleted one message from Trash. */
async function annaWithRecoverableItem(options) {
  await newUser("anna");
  const anna = await reader(browser, "anna", options);
  await anna.call("Email/set", { destroy: await anna.put("trash", { subject: HOSTILE }) });
  return anna;
}

scenario("a user gets a message and a folder back, and sees who deleted them", async () => {
  await administrator();
  await newUser("anna");
  const anna = await reader(browser, "anna");
  const { page, button } = anna;
  await anna.put("trash", { subject: "Offer for paper" }, { subject: HOSTILE });
  await anna.put("Projects", { subject: "Plan" }, { subject: "Costs" });
  await anna.call("Mailbox/set", { destroy: [(await anna.folder("Projects")).id], onDestroyRemoveEmails: true });
  await anna.visit("trash");
  await button("Empty").click();
  await page.getByRole("dialog").getByText("2 messages will be deleted. Deleted items can be recovered for 30 days.").waitFor();
  await page.getByRole("dialog").getByRole("button", { name: "Empty" }).click();
  await until(async () => (await anna.folder("trash")).totalEmails === 0);

  await button("Recover…").click();
  await page.getByRole("row", { name: HOSTILE }).waitFor();
  await assertAccessible(page);
  await shot(page, "webmail-recover");
  await page.getByRole("searchbox", { name: "Search", exact: true }).fill("offer");
  await page.getByRole("row", { name: "Plan" }).waitFor({ state: "detached" });
  await page.getByLabel("Select Offer for paper").press("Space");
  await page.getByLabel("Recover into").fill("INBOX");
  await button("Recover selected").press("Enter");
  await page.getByText("1 item was recovered to Inbox.").waitFor();
  await becomes(async () => (await anna.folder("inbox")).totalEmails, 1);

  await page.getByRole("searchbox", { name: "Search", exact: true }).fill("");
  await page.getByLabel("Recover into").fill("");
  await page.getByLabel("Deleted from").selectOption({ label: "Projects (deleted): 2" });
  await button("Recover the whole folder").click();
  await page.getByText("2 items were recovered to Projects.").waitFor();
  await becomes(async () => (await anna.folder("Projects")).totalEmails, 2);

  await page.getByRole("tab", { name: "Mailbox audit log" }).click();
  await page.getByRole("row", { name: /Offer for paper.*Deleted from Trash.*anna@example.test.*JMAP/ }).waitFor();
});

scenario("it speaks German, on a telephone", async () => {
  await administrator();
  const anna = await annaWithRecoverableItem({ locale: "de-DE", viewport: PHONE });
  await anna.page.goto(`${URL}/settings/recover`);
  await anna.page.getByRole("listitem").filter({ hasText: HOSTILE }).getByText("Papierkorb").waitFor();
  await assertFits(anna.page);
  await shot(anna.page, "webmail-recover-phone");
});

scenario("an administrator recovers for a user, and sets rules after a preview", async () => {
  const admin = await administrator();
  const { page, button } = admin;
  await annaWithRecoverableItem();
  defer(async () => assert.equal((await api(admin, "PUT", "/retention", {})).status, 200));
  await page.goto(`${URL}/admin/users`);
  await page.getByRole("row", { name: "anna@example.test" }).getByRole("button", { name: "Anna Example", exact: true }).click();
  await page.getByRole("tab", { name: "Recoverable items" }).click();
  await page.getByLabel(`Select ${HOSTILE}`).check();
  await shot(page, "user-bin");
  await button("Recover selected").click();
  await page.getByText("1 item was recovered to Trash.").waitFor();

  await go(page, "Retention");
  await page.getByLabel("Keep recoverable items for").fill("60");
  await page.getByLabel("All other folders").fill("7");
  await button("Preview and save").click();
  await page.getByRole("alert").getByText(/at least 30 days/).waitFor();
  await page.getByLabel("All other folders").fill("");
  await page.getByLabel("Trash", { exact: true }).fill("14");
  await button("Preview and save").click();
  await page.getByText("No messages would be deleted now. Deleted items can be recovered for 60 days.").waitFor();
  assert.equal((await api(admin, "GET", "/retention")).body.set.trash, null);
  await button("Save policy").click();
  await page.getByText("The retention policy has been saved.").waitFor();
  await eventually(async () => {
    const { bin, trash } = (await api(admin, "GET", "/session/retention")).body;
    assert.deepEqual([bin, trash], [60, 14]);
  });
  await assertAccessible(page);
  await shot(page, "keeping");
});

scenario("a kept mailbox is read, named by aliases, and has a user again", async () => {
  const admin = await administrator();
  const { page, button } = admin;
  const anna = await newUser("anna");
  defer(() => api(admin, "DELETE", `/retained-mailboxes/${anna}`));
  const mailbox = await reader(browser, "anna");
  await mailbox.put("inbox", { subject: "Offer for paper" });
  await mailbox.put("Projects", { subject: "Plan" }, { subject: "Costs" });
  await mailbox.put("trash", { subject: HOSTILE });
  await page.goto(`${URL}/admin`);
  await api(admin, "POST", "/aliases", { name: "sales", targets: ["anna", "bob"] });
  assert.equal((await api(admin, "DELETE", `/users/${anna}`)).status, 204);
  await go(page, "Address lookup");
  await page.getByLabel("Address", { exact: true }).fill("sales@example.test");
  await button("Look up").click();
  await page.getByText("anna@example.test: this user was deleted").waitFor();
  await go(page, "Aliases");
  await page.getByRole("row", { name: /sales@example.test.*delivers to a deleted user/ }).waitFor();

  await go(page, "Retained mailboxes");
  await page.getByRole("row", { name: /anna@example.test.*4 items/ }).getByRole("button").click();
  await button("Delete mailbox").click();
  const question = page.getByRole("dialog", { name: /^Delete mailbox/ });
  await question.getByText("4 items will be permanently deleted.").waitFor();
  await question.getByRole("button", { name: "Cancel" }).click();
  await page.getByRole("tab", { name: "View messages" }).click();
  await button("Offer for paper").click();
  await page.getByText("Hello.").waitFor();
  await assertAccessible(page);
  await shot(page, "kept-mailbox");
  await page.getByRole("tab", { name: "Export" }).click();
  const link = await page.getByRole("link", { name: "Export as mbox" }).getAttribute("href");
  assert.ok((await (await admin.context.request.get(URL + link)).body()).includes("INBOX"), "the export has her folders");
  await page.getByRole("tab", { name: "Restore user" }).click();
  await button("Restore user").click();
  await page.getByText("There are no retained mailboxes").waitFor();
  await becomes(async () => (await api(admin, "GET", `/users/${anna}`)).body.used_items, 4);
});

scenario("an administrator of one domain opens neither another's kept mailbox nor that of somebody above", async () => {
  const admin = await administrator();
  const password = process.env.POSTHOUSE_PASSWORD;
  const domain = (await api(admin, "POST", "/domains", { name: "branch.test" })).body.id;
  const make = async (name, rights) => (await api(admin, "POST", "/users", { name, domain, rights, password })).body.id;
  await make("clerk", "own_domain");
  const [plain, boss, other] = [await make("plain", "none"), await make("boss", "full"), await newUser("chen")];
  for (const id of [plain, boss, other]) await api(admin, "DELETE", `/users/${id}`);
  for (const id of [plain, boss, other]) defer(() => api(admin, "DELETE", `/retained-mailboxes/${id}`));
  const clerk = await reader(browser, "clerk@branch.test");
  assert.deepEqual((await api(clerk, "GET", "/retained-mailboxes")).body.items.map(({ name }) => name).sort(), ["boss", "plain"]);
  for (const [id, read, erase] of [[other, 404, 404], [boss, 403, 403], [plain, 200, 204]]) {
    assert.equal((await api(clerk, "GET", `/retained-mailboxes/${id}/folders`)).status, read);
    assert.equal((await api(clerk, "DELETE", `/retained-mailboxes/${id}`)).status, erase);
  }
  const alias = await api(clerk, "POST", "/aliases", { name: "far", targets: ["chen@example.test", "boss"] });
  assert.deepEqual(alias.body.dead_targets.map(({ address }) => address), ["boss@branch.test"]);
});
