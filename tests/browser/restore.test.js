// A plan for backups is made, and a message comes back out of its restore point.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD   a node with the users admin and anna, who has the messages "offer" and "<b>lunch</b>"
// POSTHOUSE_PLACE                     an empty folder of that node
import assert from "node:assert/strict";
import { renameSync } from "node:fs";
import { after, before, test } from "node:test";

import { assertAccessible, assertFits, DESK, finish, go, launch, need, open, PHONE, shot, signOn } from "./browser.js";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

test("a plan is made, runs, and gives a message back", async () => {
  const [url, place] = [need("POSTHOUSE_URL"), need("POSTHOUSE_PLACE")];
  const tab = await open(browser, url, DESK);
  const { page } = tab;
  const dialog = page.getByRole("dialog");
  const press = (name, within = page) => within.getByRole("button", { name, exact: true }).click();
  await signOn(page, url, "admin", need("POSTHOUSE_PASSWORD"));
  await go(page, "Backup");

  await press("Add a plan");
  for (const [kind, field] of [["smb", "Share"], ["nfs", "Exported path"], ["s3", "Bucket"], ["folder", "Path"]]) {
    await dialog.getByLabel("Kind of place").selectOption(kind);
    await dialog.getByRole("textbox", { name: field, exact: true }).waitFor();
  }
  await dialog.getByLabel("Path").fill(`${place}/not-there`);
  await press("Try it");
  await dialog.getByRole("alert").getByText(/not-there/).waitFor();
  await dialog.getByLabel("Path").fill(place);
  await press("Try it");
  await dialog.getByText("This node can write and read there").waitFor();
  await dialog.getByText("It is empty.").waitFor();
  await dialog.getByLabel("Passphrase of the backups").fill("canary of a plan");
  await press("Save");
  await dialog.getByText("The two passphrases are not the same.").first().waitFor();
  await dialog.getByLabel("Once more").fill("canary of a plan");
  await dialog.getByLabel("Sun").uncheck();
  await shot(page, "backup-plan");
  await press("Save");
  const plan = page.getByRole("region", { name: "Nightly" });
  await plan.getByText(/Mon, Tue, Wed, Thu, Fri, Sat at 01:00/).waitFor();
  await press("Back up now");
  await plan.getByText(/4 mailboxes with 2 messages/).waitFor();
  await press("Rehearse now");
  await plan.getByText(/passed\. 2 messages came back/).waitFor();
  await shot(page, "backup-plans");

  await press("Get something back");
  await press("anna@example.test");
  await press("Restore INBOX");
  await dialog.getByRole("radio", { name: "Only what is missing" }).check();
  await press("Show what would happen");
  await dialog.getByText("There is nothing to bring back").waitFor();
  await page.keyboard.press("Escape");
  await page.getByLabel("Sender or subject").fill("LUNCH");
  await page.getByRole("cell", { name: "<b>lunch</b>", exact: true }).waitFor();
  assert.equal(await page.getByRole("cell", { name: "offer", exact: true }).count(), 0);
  await shot(page, "backup-browse");
  await press("Restore <b>lunch</b>");
  await press("Show what would happen");
  await dialog.getByText(/^1 item to bring back/).waitFor();
  await dialog.getByRole("button", { name: /^Restored \d{4}-\d\d-\d\d\/INBOX$/ }).click();
  await dialog.getByRole("row", { name: /<b>lunch<\/b>.*comes back/ }).waitFor();
  await assertAccessible(page);
  await shot(page, "backup-preview");
  await press("Restore now");
  await dialog.getByText("Everything is back").waitFor();
  await page.keyboard.press("Escape");
  await press("Back to the plans");
  await page.getByRole("row", { name: /1 item of "INBOX" of anna@example\.test.*Everything is back/ }).waitFor();

  renameSync(place, `${place}-away`);
  await press("Back up now");
  await plan.getByText(/: failed\./).waitFor();
  await page.setViewportSize(PHONE);
  await plan.getByRole("alert").first().waitFor();
  await assertFits(page);
  await page.goto(`${url}/admin/`);
  await page.getByRole("alert").filter({ hasText: "Nightly" }).first().waitFor();
  await finish(tab);
});
