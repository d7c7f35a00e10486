// A user's own page, against a node that runs: application passwords, the second factor, the own password, signing off everywhere;
// then what an administrator sees and ends of them. Needs the administrator with POSTHOUSE_PASSWORD.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { codeOf } from "./authenticator.js";
import { assertFits, DESK, finish, go, launch, need, open, PHONE, shot, signOn } from "./browser.js";
import { newUser } from "./new-users.js";
import { expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
const ADMIN = process.env.POSTHOUSE_ADMIN ?? "admin";
const PASSWORD = need("POSTHOUSE_PASSWORD");
const NEXT_PASSWORD = "an even better one 8";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

async function account(name, viewport = DESK, password = PASSWORD) {
  const tab = await open(browser, URL, viewport);
  await signOn(tab.page, URL, name, password);
  await tab.page.getByRole("heading", { name: "Dashboard", level: 1 }).waitFor();
  await tab.page.goto(`${URL}/account`);
  await tab.page.getByRole("heading", { name: "Your account", level: 1 }).waitFor();
  return tab;
}

/** Makes an application password in the opened page, and returns it. */
async function makePassword(page, name, { without = [], proof }) {
  await page.getByRole("button", { name: "Add an app password" }).click();
  const dialog = page.getByRole("dialog", { name: "Add an app password" });
  await dialog.getByLabel("Device or app").fill(name);
  for (const service of without) await dialog.getByRole("checkbox", { name: service }).uncheck();
  if (proof) await dialog.getByLabel("Your password").fill(proof);
  await dialog.getByRole("button", { name: "Create" }).click();
  const shown = page.getByRole("dialog", { name, exact: true });
  await expect(shown.getByLabel("App password", { exact: true })).toHaveText(/^([a-z0-9]{4}-)+[a-z0-9]+$/);
  const password = await shown.getByLabel("App password", { exact: true }).innerText();
  await shown.getByRole("button", { name: "Copy" }).waitFor();
  return { password, shown };
}

scenario("a user makes and revokes application passwords, with the own password only", async () => {
  await newUser("anna");
  const tab = await account("anna");
  const { page } = tab;
  await page.getByRole("button", { name: "Add an app password" }).click();
  const dialog = page.getByRole("dialog", { name: "Add an app password" });
  await dialog.getByLabel("Device or app").fill("telephone");
  await dialog.getByLabel("Your password").fill("not the password");
  await dialog.getByRole("button", { name: "Create" }).click();
  await dialog.getByRole("alert").waitFor();
  await shot(page, "account-app-password-refused");
  await dialog.getByRole("button", { name: "Cancel" }).click();
  await dialog.waitFor({ state: "hidden" });

  const { password, shown } = await makePassword(page, "telephone", { without: ["Mail (POP3)", "Address book"], proof: PASSWORD });
  await shot(page, "account-app-password");
  await shown.getByRole("button", { name: "Close" }).last().click();
  const row = page.getByRole("listitem").filter({ hasText: "telephone" });
  await row.getByText("Mail (IMAP), Sending").waitFor();
  await row.getByText("Never used").waitFor();
  await expect.poll(() => page.content(), "it is shown once").not.toContain(password);
  await shot(page, "account");

  await row.getByRole("button", { name: "Revoke" }).click();
  await page.getByRole("dialog", { name: "Revoke telephone?" }).getByRole("button", { name: "Revoke" }).click();
  await page.getByText("None.").waitFor();
});

scenario("a second factor is turned on with a telephone, asked for at the sign-on, and turned off", async () => {
  await newUser("anna");
  const tab = await account("anna", PHONE);
  const { page } = tab;
  await page.getByRole("button", { name: "Turn on" }).click();
  const dialog = page.getByRole("dialog", { name: "Set up two-factor authentication" });
  await dialog.getByLabel("Your password").fill(PASSWORD);
  await dialog.getByRole("button", { name: "Continue" }).click();
  await dialog.getByText("QR code with the key").waitFor({ state: "attached" });
  const key = await dialog.getByLabel("Key", { exact: true }).innerText();
  await assertFits(page);
  await shot(page, "account-second-factor");
  const valid = [-1, 0, 1, 2].map((steps) => codeOf(key, steps));
  await dialog.getByLabel("Verification code").fill([..."01234"].map((digit) => digit.repeat(6)).find((code) => !valid.includes(code)));
  await dialog.getByRole("button", { name: "Turn on" }).click();
  await dialog.getByRole("alert").waitFor();
  await dialog.getByLabel("Verification code").fill(codeOf(key));
  await page.keyboard.press("Enter");
  const on = page.getByRole("dialog", { name: "Two-factor authentication is on" });
  const readCodes = async () => (await on.getByLabel("Recovery codes", { exact: true }).innerText()).trim().split("\n");
  await expect.poll(readCodes).toHaveLength(10);
  const codes = await readCodes();
  await shot(page, "account-recovery-codes");
  const saving = page.waitForEvent("download");
  await on.getByRole("button", { name: "Save as a file" }).click();
  assert.equal((await saving).suggestedFilename(), "posthouse-recovery-codes.txt");
  await on.getByRole("button", { name: "Close" }).last().click();
  await page.getByText("10 recovery codes are left").waitFor();

  const other = await open(browser, URL);
  await signOn(other.page, URL, "anna", PASSWORD);
  await other.page.getByLabel(/Verification code or recovery/).fill(codes[0]);
  await other.page.keyboard.press("Enter");
  await other.page.getByRole("heading", { name: "Dashboard", level: 1 }).waitFor();
  await finish(other);

  await page.getByRole("button", { name: "Turn off" }).click();
  const off = page.getByRole("dialog", { name: "Disable two-factor authentication" });
  await off.getByLabel("Your password").fill(PASSWORD);
  await off.getByLabel(/Verification code or recovery/).fill(codes[1]);
  await off.getByRole("button", { name: "Turn off" }).click();
  await page.getByRole("button", { name: "Turn on" }).waitFor();
});

scenario("whoever signs off everywhere has to sign on again in every browser", async () => {
  await newUser("anna");
  const [tab, other] = [await account("anna"), await account("anna")];
  await tab.page.getByRole("button", { name: "Sign out everywhere" }).click();
  await tab.page.getByRole("dialog").getByRole("button", { name: "Sign out everywhere" }).click();
  await tab.page.getByRole("heading", { name: "Sign in" }).waitFor();
  await other.page.reload();
  await other.page.getByRole("heading", { name: "Sign in" }).waitFor();
});

scenario("the own password is changed, and this browser goes on", async () => {
  await newUser("bob");
  const tab = await account("bob");
  const { page } = tab;
  await page.getByLabel("Current password").fill(PASSWORD);
  await page.getByLabel("New password", { exact: true }).fill(NEXT_PASSWORD);
  await page.getByLabel("Confirm new password").fill(NEXT_PASSWORD);
  await page.getByRole("button", { name: "Change", exact: true }).click();
  await page.getByText("Your password has been changed").waitFor();
  await page.reload();
  await page.getByRole("heading", { name: "Your account", level: 1 }).waitFor();
  await finish(tab);
  await finish(await account("bob", DESK, NEXT_PASSWORD));
});

scenario("an administrator sees and ends what a user signs on with", async () => {
  await newUser("chen");
  const user = await account("chen");
  await makePassword(user.page, "old laptop", { proof: PASSWORD });
  const tab = await open(browser, URL);
  const { page } = tab;
  await signOn(page, URL, ADMIN, PASSWORD);
  await go(page, "Users");
  await page.getByRole("button", { name: "Chen Example", exact: true }).click();
  const form = page.getByRole("main");
  await form.getByRole("tab", { name: "Sign-in" }).click();
  const row = form.getByRole("listitem").filter({ hasText: "old laptop" });
  await row.waitFor();
  await shot(page, "user-sign-on");
  await row.getByRole("button", { name: "Revoke" }).click();
  await page.getByRole("dialog", { name: "Revoke old laptop?" }).getByRole("button", { name: "Revoke" }).click();
  await form.getByText("None.").waitFor();

  const { shown } = await makePassword(page, "scanner", { without: ["Mail (IMAP)", "Mail (POP3)", "Address book"] });
  await shown.getByRole("button", { name: "Close" }).last().click();
  await form.getByRole("listitem").filter({ hasText: "scanner" }).getByText("Sending").waitFor();
  await form.getByRole("button", { name: "Unlock account" }).click();
  await form.getByText("The account is not locked out.").waitFor();
  await form.getByRole("button", { name: "Sign out everywhere" }).click();
  await form.getByText("The user has been signed out").waitFor();
  await user.page.reload();
  await user.page.getByRole("heading", { name: "Sign in" }).waitFor();
});

scenario("an administrator turns off the second factor of a user who has lost the authenticator", async () => {
  await newUser("chen");
  const user = await account("chen");
  await user.page.getByRole("button", { name: "Turn on" }).click();
  const dialog = user.page.getByRole("dialog", { name: "Set up two-factor authentication" });
  await dialog.getByLabel("Your password").fill(PASSWORD);
  await dialog.getByRole("button", { name: "Continue" }).click();
  await dialog.getByLabel("Verification code").fill(codeOf(await dialog.getByLabel("Key", { exact: true }).innerText()));
  await dialog.getByRole("button", { name: "Turn on" }).click();
  await user.page.getByRole("dialog", { name: "Two-factor authentication is on" }).waitFor();
  await finish(user);

  const tab = await open(browser, URL);
  const { page } = tab;
  await signOn(page, URL, ADMIN, PASSWORD);
  await go(page, "Users");
  await page.getByRole("button", { name: "Chen Example", exact: true }).click();
  await page.getByRole("tab", { name: "Sign-in" }).click();
  await page.getByRole("button", { name: "Turn off" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Turn off" }).click();
  await page.getByText("Not enabled. Only the user can enable it.").waitFor();
  await finish(tab);
  // The password alone is sufficient again.
  await finish(await account("chen"));
});

scenario("whoever must choose a new password is asked for it at the sign-on", async () => {
  await newUser("chen");
  const tab = await open(browser, URL);
  const { page } = tab;
  await signOn(page, URL, ADMIN, PASSWORD);
  await go(page, "Users");
  await page.getByRole("button", { name: "Chen Example", exact: true }).click();
  const form = page.getByRole("main");
  await form.getByRole("tab", { name: "Sign-in" }).click();
  const ask = form.getByRole("switch", { name: /^Require password change/ });
  await ask.click();
  await form.getByRole("switch", { name: /^Require password change/, checked: true }).waitFor();
  await form.getByRole("button", { name: "Save", exact: true }).click();
  await form.getByText("All changes have been saved.").waitFor();
  await finish(tab);

  const user = await open(browser, URL);
  await signOn(user.page, URL, "chen", PASSWORD);
  await user.page.getByText("Your password has expired").waitFor();
  await shot(user.page, "sign-on-expired");
  const change = user.page.getByRole("button", { name: "Change password and sign in" });
  const type = async (password) => {
    await user.page.getByLabel("New password", { exact: true }).fill(password);
    await user.page.getByLabel("Confirm new password").fill(password);
    await change.click();
  };
  await type("short");
  await user.page.getByRole("alert").getByText(/at least 10 characters/).waitFor();
  await type(NEXT_PASSWORD);
  await user.page.getByText("You are signed in as").waitFor();
  await finish(user);
  await finish(await account("chen", DESK, NEXT_PASSWORD));
});
