// A plan for backups is made, and a message comes back out of its restore point.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD   a node with the users admin and anna, who has the messages "offer" and "<b>lunch</b>"
// POSTHOUSE_PLACE                     an empty folder of that node
import { renameSync } from "node:fs";
import { after, before } from "node:test";

import { assertAccessible, assertFits, DESK, go, launch, need, open, PHONE, shot, signOn } from "./browser.js";
import { expect, scenario } from "./scenario.js";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

scenario("a plan is made, runs, and gives a message back", async () => {
  const [url, place] = [need("POSTHOUSE_URL"), need("POSTHOUSE_PLACE")];
  const { page } = await open(browser, url, DESK);
  const dialog = page.getByRole("dialog");
  const press = (name, within = page) => within.getByRole("button", { name, exact: true }).click();
  await signOn(page, url, "admin", need("POSTHOUSE_PASSWORD"));
  await go(page, "Backup");

  await press("Add a backup job");
  for (const [kind, field] of [["smb", "Share"], ["nfs", "Export path"], ["s3", "Bucket"], ["folder", "Path"]]) {
    await dialog.getByLabel("Storage type").selectOption(kind);
    await dialog.getByRole("textbox", { name: field, exact: true }).waitFor();
  }
  await dialog.getByLabel("Path").fill(`${place}/not-there`);
  await press("Test connection");
  await dialog.getByRole("alert").getByText(/not-there/).waitFor();
  await dialog.getByLabel("Path").fill(place);
  await press("Test connection");
  await dialog.getByText("This node has read and write access").waitFor();
  await dialog.getByText("The location is empty.").waitFor();
  await dialog.getByLabel("Backup passphrase").fill("canary of a plan");
  await press("Save");
  await dialog.getByText("The passphrases do not match.").first().waitFor();
  await dialog.getByLabel("Confirm passphrase").fill("canary of a plan");
  await dialog.getByLabel("Sun").uncheck();
  await shot(page, "backup-plan");
  await press("Save");
  const plan = page.getByRole("region", { name: "Nightly" });
  await plan.getByText(/Mon, Tue, Wed, Thu, Fri, Sat at 01:00/).waitFor();
  await press("Back up now");
  await plan.getByText(/4 mailboxes with 2 messages/).waitFor();
  await press("Run recovery drill");
  await plan.getByText(/passed\. 2 messages restored and verified/).waitFor();
  await shot(page, "backup-plans");

  // No restore point is old enough to expire, so the count is replaced.
  await page.route("**/retention/preview", async (route) => {
    await route.fulfill({ json: { ...(await (await route.fetch()).json()), restore_points: 2 } });
  });
  await press("Edit", plan);
  await dialog.getByLabel("Keep all (days)").fill("7");
  await press("Save");
  const question = page.getByRole("dialog", { name: "Delete data permanently?" });
  await expect(question).toContainText("2 restore points will be permanently deleted.");
  await press("Save and delete", question);
  await expect(dialog).toHaveCount(0);

  await press("Restore items");
  await press("anna@example.test");
  await press("Restore INBOX");
  await dialog.getByRole("radio", { name: "Restore missing items only" }).check();
  await press("Preview");
  await dialog.getByText("There is nothing to restore").waitFor();
  await page.keyboard.press("Escape");
  await page.getByLabel("Sender or subject").fill("LUNCH");
  await page.getByRole("cell", { name: "<b>lunch</b>", exact: true }).waitFor();
  await expect(page.getByRole("cell", { name: "offer", exact: true })).toHaveCount(0);
  await shot(page, "backup-browse");
  await press("Restore <b>lunch</b>");
  await press("Preview");
  await dialog.getByText(/^1 item to restore/).waitFor();
  await dialog.getByRole("button", { name: /^Restored \d{4}-\d\d-\d\d\/INBOX$/ }).click();
  await dialog.getByRole("row", { name: /<b>lunch<\/b>.*Restore$/ }).waitFor();
  await assertAccessible(page);
  await shot(page, "backup-preview");
  await press("Restore now");
  await dialog.getByText("Restore completed").waitFor();
  await page.keyboard.press("Escape");
  await press("Back to backup jobs");
  await page.getByRole("row", { name: /1 item of "INBOX" of anna@example\.test.*Restore completed/ }).waitFor();

  renameSync(place, `${place}-away`);
  await press("Back up now");
  await plan.getByText(/: failed\./).waitFor();
  await page.setViewportSize(PHONE);
  await plan.getByRole("alert").first().waitFor();
  await assertFits(page);
  await page.goto(`${url}/admin/`);
  await page.getByRole("region", { name: "Health", exact: true }).getByText(/Nightly/).filter({ hasNotText: "writes to the data disk" }).first().waitFor();
});
