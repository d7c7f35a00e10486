// Phishing, a stolen password and a leaver, handled in the console. Each scenario verifies the effect with real mail.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, launch, need, shot } from "./browser.js";
import { api, openConsole, overrideSetting } from "./console.js";
import { authenticate, run } from "./imap.js";
import { newGroup, newUsers } from "./new-users.js";
import { expect, scenario } from "./scenario.js";
import { deliver } from "./smtp.js";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

const messages = async (id) => (await api("GET", `/users/${id}`)).used_items;
const receives = (id, count) => expect.poll(() => messages(id)).toBe(count);
const imap = (name, password) => authenticate(Number(need("POSTHOUSE_IMAPS")), "PLAIN", `\0${name}\0${password}`);
const forwardTo = (address) => ({ rules: [{ name: "Copy", actions: [{ do: "forward", with: address }] }] });

async function openProcedure(id, title, procedure) {
  const { page } = await openConsole(browser, { path: `/users/${id}`, title });
  await page.getByRole("button", { name: procedure }).click();
  return { page, dialog: page.getByRole("dialog", { name: procedure }) };
}

scenario("phishing mail is removed from all mailboxes, its sender is blocked, and both can be undone", async () => {
  // Mail from a loopback address is filtered only if that address is a gateway.
  await overrideSetting("smtp.trusted_networks", "127.0.0.1");
  const [fritz, greta, hanna] = await newUsers("fritz", "greta", "hanna");
  await newGroup("accounting", [fritz, greta]);
  const phishing = { from: "billing@phish.example", subject: "Overdue invoice" };
  await deliver("accounting@example.test", 1, phishing);
  await deliver("hanna@example.test", 1, phishing);
  await deliver("fritz@example.test");
  const asUser = (name, ...commands) => run(Number(need("POSTHOUSE_IMAPS")), name, need("POSTHOUSE_PASSWORD"), commands);
  await asUser("greta", "SELECT INBOX", "STORE 1 +FLAGS (\\Seen)", "MOVE 1 Archive");
  await expect.poll(async () => (await api("GET", "/messages?text=overdue")).items.filter((event) => event.what === "accepted").length).toBe(2);

  const { page } = await openConsole(browser, { path: "/messages", title: "Message tracking" });
  await page.getByLabel("Sender, recipient or subject").fill("overdue");
  await page.getByRole("button", { name: "Search", exact: true }).click();
  await expect(page.getByRole("table", { name: "Messages" }).getByRole("row")).toHaveCount(3);
  await page.getByRole("checkbox", { name: "Select all on this page" }).check();
  await page.getByRole("button", { name: "Remove 2 messages from all mailboxes…" }).click();
  const dialog = page.getByRole("dialog", { name: "Remove from all mailboxes" });
  await expect(dialog.getByRole("table", { name: "Copies in mailboxes" }).getByRole("row")).toHaveText(
    [/^Mailbox/, /^fritz@example.testINBOXUnread$/, /^greta@example.testArchiveRead$/, /^hanna@example.testINBOXUnread$/]);
  await dialog.getByRole("checkbox", { name: phishing.from }).check();
  await assertAccessible(page);
  await shot(page, "message-removal");
  await dialog.getByRole("button", { name: "Remove from all mailboxes" }).click();
  await dialog.getByText("3 copies have been removed.").waitFor();
  assert.deepEqual(await Promise.all([fritz, greta, hanna].map(messages)), [1, 0, 0]);
  assert.match(await asUser("fritz", "EXAMINE INBOX", "FETCH 1 ENVELOPE"), /"Test"/);
  await assert.rejects(deliver("hanna@example.test", 1, phishing), /'55\d /);

  const { page: list } = await openConsole(browser, { path: "/message-removals", title: "Removed messages" });
  await list.getByRole("button", { name: "Overdue invoice and 1 more" }).click();
  await list.getByRole("button", { name: "Undo the removal" }).click();
  await list.getByRole("dialog").getByText("Undone. Copies restored: 3 of 3.").waitFor();
  await shot(list, "message-removal-undone");
  assert.match(await asUser("greta", "EXAMINE Archive", "FETCH 1 (FLAGS ENVELOPE)"), /\\Seen.*Overdue invoice/);
  await deliver("hanna@example.test", 1, phishing);
  await receives(hanna, 2);
});

scenario("a repeated removal continues the first one, and its Undo restores the message", async () => {
  const [ida] = await newUsers("ida");
  const subject = "Parcel waiting";
  await deliver("ida@example.test", 1, { subject });
  await receives(ida, 1);
  const tracked = async () => (await api("GET", "/messages?text=parcel")).items[0]?.id;
  await expect.poll(tracked).toBeTruthy();
  const { id } = await api("POST", "/message-removals", { messages: [await tracked()] });
  await expect.poll(async () => (await api("GET", "/message-removals")).find((one) => one.id === id).state).toBe("removed");
  assert.equal(await messages(ida), 0);

  const { page } = await openConsole(browser, { path: "/messages", title: "Message tracking" });
  await page.getByRole("button", { name: subject, exact: true }).click();
  await page.getByRole("button", { name: "Show copies or remove from all mailboxes…" }).click();
  const dialog = page.getByRole("dialog", { name: "Remove from all mailboxes" });
  await dialog.getByText("Copies: 0.").waitFor();
  await dialog.getByRole("button", { name: "Remove from all mailboxes" }).click();
  await dialog.getByText("1 copy has been removed.").waitFor();
  await dialog.getByRole("button", { name: "Undo the removal" }).click();
  await dialog.getByText("Undone. Copies restored: 1 of 1.").waitFor();
  assert.equal(await messages(ida), 1);
});

scenario("securing an account ends the intruder's access and forward, and keeps what the administrator clears", async () => {
  const [anna, bob] = await newUsers("anna", "bob", "chen");
  await api("PUT", `/users/${anna}/rules`, forwardTo("bob@example.test"));
  await api("POST", `/users/${anna}/delegates`, { who: "chen" });
  const { password: appPassword } = await api("POST", `/users/${anna}/app-passwords`, { name: "Tablet" });
  assert.match(await imap("anna", appPassword), /^OK/);
  await deliver("anna@example.test");
  await receives(bob, 1);

  const { page: list } = await openConsole(browser, { path: "/forwarding", title: "Forwarding" });
  await expect(list.getByRole("row", { name: /anna@example.test/ })).toContainText("bob@example.test");
  await assertAccessible(list);
  const { page, dialog } = await openProcedure(anna, "Anna Example", "Secure this account");
  await expect(dialog.getByRole("table", { name: "Recent sign-ins" })).toContainText("127.0.0.1");
  await dialog.getByRole("checkbox", { name: "Select Delegate: chen@example.test" }).uncheck();
  await assertAccessible(page);
  await shot(page, "secure-account");
  await dialog.getByRole("button", { name: "Secure this account" }).click();
  await dialog.getByText("The account has been secured.").waitFor();
  await shot(page, "secure-account-done");
  const temporary = await dialog.getByLabel("Temporary password").innerText();

  assert.match(await imap("anna", appPassword), /^NO/);
  assert.match(await imap("anna", need("POSTHOUSE_PASSWORD")), /^NO \[AUTHENTICATIONFAILED/);
  assert.match(await imap("anna", temporary), /^NO \[EXPIRED/);
  await deliver("anna@example.test");
  await receives(anna, 2);
  await expect.poll(() => api("GET", "/queue")).toEqual([]);
  assert.equal(await messages(bob), 1);
  assert.equal((await api("GET", `/users/${anna}/folders`)).deputies.length, 1);
});

scenario("offboarding takes a user out of a group and leaves a shared mailbox that receives mail", async () => {
  const [dora, emil] = await newUsers("dora", "emil");
  await newGroup("support", [dora, emil]);
  const { page, dialog } = await openProcedure(dora, "Dora Example", "Offboard this user");
  await expect(dialog.getByRole("checkbox", { name: "Select Group membership: support" })).toBeChecked();
  await dialog.getByRole("checkbox", { name: "Convert to a shared mailbox" }).check();
  await dialog.getByLabel("Add a member").fill("emil");
  await page.getByRole("option", { name: /Emil Example/ }).click();
  await shot(page, "offboard");
  await dialog.getByRole("button", { name: "Offboard this user" }).click();
  await dialog.getByText("The mailbox is a shared mailbox now.").waitFor();

  assert.match(await imap("dora", need("POSTHOUSE_PASSWORD")), /^NO/);
  await deliver("support@example.test");
  await deliver("dora@example.test");
  await receives(emil, 1);
  await receives(dora, 1);
  const { page: member } = await openConsole(browser, { path: `/users/${emil}?tab=memberships`, title: "Emil Example" });
  await expect(member.getByRole("table", { name: "Other mailboxes" })).toContainText("dora@example.test");
  await expect(member.getByRole("table", { name: "Groups" })).toContainText("support@example.test");
  await shot(member, "memberships");
});
