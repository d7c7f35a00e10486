// Tests the sender and the recipients that webmail chooses for a reply.
import { after, before } from "node:test";

import { launch } from "./browser.js";
import { api } from "./console.js";
import { newUser } from "./new-users.js";
import { reader, URL } from "./reading.js";
import { defer, expect, scenario } from "./scenario.js";

const CUSTOMER = "customer@remote.example";

let browser;

before(async () => { browser = await launch(); });
after(() => browser?.close());

/** Each case has a folder, the message's address fields and the expected sender. Every reply must go only to the customer. */
const cases = (primary, alias) => [
  ["inbox", { from: primary, to: primary, replyTo: CUSTOMER }, primary],
  ["inbox", { from: CUSTOMER, to: alias }, alias],
  ["inbox", { from: CUSTOMER, to: primary, cc: alias }, primary],
  ["inbox", { from: primary, to: CUSTOMER }, primary],
  ["sent", { from: "anna@former.example", to: CUSTOMER }, primary],
  ["sent", { from: alias, to: CUSTOMER, replyTo: "team@example.test" }, alias],
];

async function checkReplies(owner) {
  const alias = await api("POST", "/aliases", { name: "returns", targets: [owner] });
  defer(() => api("DELETE", `/aliases/${alias.id}`));
  const { page, context, call, heading, shown } = await reader(browser, "anna");
  const primary = `${owner}@example.test`;
  const { accounts } = await (await context.request.get(`${URL}/jmap/session`)).json();
  const accountId = Object.keys(accounts).find((id) => accounts[id].name === primary);
  const folders = (await call("Mailbox/get", { accountId })).list;
  const editor = page.locator(".compose");

  for (const [index, [role, fields, sender]] of cases(primary, "returns@example.test").entries()) {
    const subject = `Case ${index}`;
    const folder = folders.find((one) => one.role === role).id;
    const addresses = Object.fromEntries(Object.entries(fields).map(([name, email]) => [name, [{ email }]]));
    const message = { ...addresses, subject, mailboxIds: { [folder]: true }, textBody: [{ partId: "1" }], bodyValues: { 1: { value: "Hello" } } };
    const { created } = await call("Email/set", { accountId, create: { message } });
    await page.goto(`${URL}/mail/${accountId}/${folder}/${created.message.id}`);
    await heading(subject).waitFor();
    await shown.getByRole("article").waitFor();
    await page.keyboard.press("a");
    await expect(editor.locator(".compose-chip"), subject).toHaveText([CUSTOMER]);
    await expect(editor.getByLabel("From", { exact: true }).locator("option:checked"), subject).toContainText(sender);
    await editor.getByRole("button", { name: /^Discard/ }).click();
    await editor.waitFor({ state: "detached" });
  }
}

scenario("a reply in the user's mailbox goes to the other party", async () => {
  await newUser("anna");
  await checkReplies("anna");
});

scenario("a reply in a shared mailbox goes to the other party", async () => {
  await newUser("anna");
  const mailbox = await api("POST", "/shared-mailboxes", { name: "support", members: ["anna"] });
  defer(() => api("DELETE", `/users/${mailbox.id}?remove_mailbox=true`));
  await checkReplies("support");
});
