// The disclaimer of a domain, and the upload of a notice language.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";

import { assertAccessible, finish, go, launch, need, open, shot, signOn } from "./browser.js";

const BASE = need("POSTHOUSE_URL").replace(/\/$/, "");

let browser, tab, page;
before(async () => {
  browser = await launch();
  tab = await open(browser, BASE);
  page = tab.page;
  await signOn(page, BASE, "admin", need("POSTHOUSE_PASSWORD"));
  await page.getByRole("heading", { name: "Dashboard", level: 1 }).waitFor();
});
after(async () => {
  try { await finish(tab); } finally { await browser?.close(); }
});

/** @param {string} name */
const button = (name) => page.getByRole("button", { name, exact: true });

test("a disclaimer is previewed without active content, and saved", async () => {
  await go(page, "Disclaimers");
  const html = '<b style="color:#0b6b3a" onclick="alert(1)">Sent by {mail}</b>';
  await page.getByLabel("HTML template").fill(html);
  await page.getByLabel("Preview for this sender").fill("anna@example.test");
  await button("Show the preview").click();
  const bold = page.getByRole("region", { name: "Disclaimer preview" }).locator("b");
  assert.equal(await bold.textContent(), "Sent by anna@example.test");
  assert.equal(await bold.getAttribute("onclick"), null);
  await page.getByLabel("Add the disclaimer to messages").check();
  await assertAccessible(page);
  await shot(page, "disclaimers");
  await button("Save").click();
  await page.getByText("All changes have been saved.").waitFor();
  await page.reload();
  assert.equal(await page.getByLabel("HTML template").inputValue(), html);
  assert.ok(await page.getByLabel("Add the disclaimer to messages").isChecked());
});

test("a downloaded translation is uploaded and can be selected as the fallback language", async () => {
  await go(page, "Notice languages");
  const english = page.getByRole("row", { name: /English/ }).getByRole("button", { name: "Download the texts" });
  const [file] = await Promise.all([page.waitForEvent("download"), english.click()]);
  await page.getByLabel("Language tag").fill("fr");
  await page.locator("input[type=file]").setInputFiles({ name: "fr.json", mimeType: "application/json", buffer: readFileSync(await file.path()) });
  await page.getByText("The file was uploaded.", { exact: true }).waitFor();
  await assertAccessible(page);
  await shot(page, "notice-languages");
  await go(page, "Appearance");
  assert.deepEqual(await page.getByLabel("Fallback language").selectOption({ label: "French" }), ["fr"]);
});
