// The set-up page of a blank node restores an older point from the place of a plan.
//
// POSTHOUSE_PLACE, POSTHOUSE_PASSPHRASE       a folder with two restore points, the second with one mailbox more
// POSTHOUSE_SETUP_URL, POSTHOUSE_SETUP_CODE   as for setup.test.js
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { assertFits, finish, launch, need, open, PHONE, shot } from "./browser.js";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

test("a blank node fetches the point that was chosen", async () => {
  const blank = await open(browser, need("POSTHOUSE_SETUP_URL"), PHONE);
  const { page } = blank;
  const press = (name) => page.getByRole("button", { name }).click();
  await page.goto(`${need("POSTHOUSE_SETUP_URL")}/`);
  await page.getByLabel("Setup code").fill(need("POSTHOUSE_SETUP_CODE"));
  await press("Start setup");
  await page.getByRole("radio", { name: "Restore from a backup" }).check();
  await press("Continue");
  await page.getByRole("radio", { name: "Backup destination" }).check();
  await page.getByRole("textbox", { name: "Path" }).fill(need("POSTHOUSE_PLACE"));
  await page.getByLabel("Backup passphrase").fill("another passphrase");
  await press("Find restore points");
  await page.getByText(/The passphrase is incorrect for this backup/).waitFor();
  await page.getByLabel("Backup passphrase").fill(need("POSTHOUSE_PASSPHRASE"));
  await press("Find restore points");
  const points = page.getByRole("combobox", { name: "Restore point" });
  await points.selectOption({ index: 1 });
  assert.equal(await points.getByRole("option").count(), 2);
  await assertFits(page);
  await shot(page, "restore-place");
  await press("Restore now");
  await page.getByText(/Take over the backup jobs/).waitFor({ timeout: 60_000 });
  blank.complaints.length = 0; // the node takes its services up anew
  await finish(blank);
});
