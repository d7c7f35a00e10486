// A backup is saved by the browser of one node and restored by the set-up page of a blank one.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD                                      a node with the user admin
// POSTHOUSE_SETUP_URL, POSTHOUSE_SETUP_CODE, POSTHOUSE_SETUP_ADDRESSES   as for setup.test.js
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertFits, DESK, finish, go, launch, need, open, PHONE, servesAt, shot, signOn } from "./browser.js";
import { scenario } from "./scenario.js";

const PASSPHRASE = "canary of a backup";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

const step = (page, title) => page.getByRole("heading", { name: title, level: 1 }).waitFor();

async function restore(page, file, passphrase) {
  await page.locator('input[type="file"]').setInputFiles(file);
  await page.getByLabel("Backup passphrase").fill(passphrase);
  await page.getByRole("button", { name: "Restore now" }).click();
}

scenario("what one node gives, a blank one takes", async () => {
  const url = need("POSTHOUSE_URL");
  const tab = await open(browser, url, DESK);
  await signOn(tab.page, url, "admin", need("POSTHOUSE_PASSWORD"));
  await go(tab.page, "Backup");
  await tab.page.getByText("No backup has been made yet").waitFor();
  const passphrase = tab.page.getByRole("textbox", { name: "Passphrase", exact: true });
  const again = tab.page.getByRole("textbox", { name: "Confirm passphrase" });
  const take = tab.page.getByRole("button", { name: "Download a backup" });
  await passphrase.fill("too short");
  await again.fill("too short");
  await take.click();
  await tab.page.getByText(/at least 12 characters/).first().waitFor();
  await passphrase.fill(PASSPHRASE);
  await again.fill(PASSPHRASE);
  const saving = tab.page.waitForEvent("download");
  await take.click();
  const download = await saving;
  assert.match(download.suggestedFilename(), /^example\.test-\d{4}-\d\d-\d\d\.posthouse$/);
  const file = await download.path();
  await tab.page.getByText(/The last backup was made on/).waitFor();
  await shot(tab.page, "backup");

  const blank = await open(browser, need("POSTHOUSE_SETUP_URL"), PHONE);
  const { page } = blank;
  await page.goto(`${need("POSTHOUSE_SETUP_URL")}/`);
  await page.getByLabel("Setup code").fill(need("POSTHOUSE_SETUP_CODE"));
  await page.getByRole("button", { name: "Start setup" }).click();
  await step(page, "Setup type");
  await page.getByRole("radio", { name: "Restore from a backup" }).check();
  await page.getByRole("button", { name: "Continue" }).click();
  await step(page, "Backup");
  await page.getByRole("button", { name: "Restore now" }).click();
  await page.getByText("Select the backup file.").waitFor();
  await restore(page, file, "another passphrase");
  await page.getByText(/The passphrase is incorrect for this backup/).waitFor();
  await assertFits(page);
  await shot(page, "restore-refused");
  await restore(page, file, PASSPHRASE);
  await page.getByRole("heading", { name: "Setup is complete" }).waitFor({ timeout: 60_000 });
  await shot(page, "restore-done");
  blank.complaints.length = 0; // the node took its services up anew in between
  await finish(blank);

  const restored = await servesAt(browser);
  const second = await open(browser, restored, DESK);
  await signOn(second.page, restored, "admin", need("POSTHOUSE_PASSWORD"));
  await second.page.getByRole("heading", { name: "Dashboard", level: 1 }).waitFor();
});
