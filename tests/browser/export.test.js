// Users and lists come from the export of another server; mailboxes and domains are saved as files.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD   a node with the user admin
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before } from "node:test";

import { launch, need, shot } from "./browser.js";
import { signedIn } from "./console.js";
import { scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL");
const ZIMBRA = `# name erika@example.test
zimbraAccountStatus: active

# distributionList all@example.test memberCount=1
zimbraMailForwardingAddress: erika@example.test
`;

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

/** Follows a link by the keyboard; the file has this name, and a file of that name in it. */
async function saves(page, link, name, inner) {
  const saving = page.waitForEvent("download");
  await page.getByRole("link", { name: link }).press("Enter");
  const download = await saving;
  assert.equal(download.suggestedFilename(), name);
  assert.ok(readFileSync(await download.path()).includes(inner), inner);
}

scenario("lists come in, and mailboxes go out", async () => {
  const { page } = await signedIn(browser);
  await page.goto(`${URL}/import`);
  await page.locator('input[type="file"]').setInputFiles({ name: "zimbra", mimeType: "text/plain", buffer: Buffer.from(ZIMBRA) });
  await page.getByText("Passwords that the old server stores in hashed or encrypted form").waitFor();
  await page.getByRole("switch", { name: /Generate passwords/ }).press("Space");
  await shot(page, "import-lists");
  await page.getByRole("button", { name: "Create 1 user, 1 group" }).click();
  await page.getByText("1 user, 1 group were created").waitFor();

  await page.goto(`${URL}/users`);
  await page.getByRole("button", { name: "erika", exact: true }).click();
  await page.getByRole("tab", { name: "Sharing" }).click();
  await saves(page, "Export as Maildir", "erika@example.test.zip", "erika@example.test/Maildir/cur/");

  await page.goto(`${URL}/domains`);
  await page.getByRole("button", { name: "example.test", exact: true }).click();
  await saves(page, "Export as mbox", "example.test.zip", "erika@example.test/Mail/INBOX.mbox");
  await shot(page, "export-domain");

  await page.goto(`${URL}/account`);
  await saves(page, "Export as mbox", "admin@example.test.zip", "admin@example.test/Mail/INBOX.mbox");
  await shot(page, "export-own");
});
