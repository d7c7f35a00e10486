// The set-up page of a blank node restores an older point from the place of a plan.
//
// POSTHOUSE_PLACE, POSTHOUSE_PASSPHRASE       a folder with two restore points, the second with one mailbox more
// POSTHOUSE_SETUP_URL, POSTHOUSE_SETUP_CODE   as for setup.test.js
import { after, before } from "node:test";

import { assertFits, launch, need, open, PHONE, shot } from "./browser.js";
import { expect, scenario } from "./scenario.js";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

scenario("a blank node fetches the point that was chosen", async () => {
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
  await expect(points.getByRole("option")).toHaveCount(2);
  await assertFits(page);
  await shot(page, "restore-place");
  await press("Restore now");
  await page.getByText(/Take over the backup jobs/).waitFor({ timeout: 60_000 });
  blank.expected.push(/Failed to load resource/); // the node takes its services up anew
});
