// The disclaimer of a domain, and the upload of a notice language.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before } from "node:test";

import { assertAccessible, go, launch, shot } from "./browser.js";
import { openConsole } from "./console.js";
import { expect, scenario } from "./scenario.js";

let browser;
/** The page of the running scenario. */
let page;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

/** @param {string} name */
const button = (name) => page.getByRole("button", { name, exact: true });

scenario("a disclaimer is previewed without active content, and saved", async () => {
  ({ page } = await openConsole(browser));
  await go(page, "Disclaimers");
  const html = '<b style="color:#0b6b3a" onclick="alert(1)">Sent by {mail}</b>';
  await page.getByLabel("HTML template").fill(html);
  await page.getByLabel("Preview for this sender").fill("anna@example.test");
  await button("Show the preview").click();
  const bold = page.getByRole("region", { name: "Disclaimer preview" }).locator("b");
  await expect(bold).toHaveText("Sent by anna@example.test");
  await expect(bold).not.toHaveAttribute("onclick");
  await page.getByLabel("Add the disclaimer to messages").check();
  await assertAccessible(page);
  await shot(page, "disclaimers");
  await button("Save").click();
  await page.getByText("All changes have been saved.").waitFor();
  await page.reload();
  await expect(page.getByLabel("HTML template")).toHaveValue(html);
  await expect(page.getByLabel("Add the disclaimer to messages")).toBeChecked();
});

scenario("a downloaded translation is uploaded and can be selected as the fallback language", async () => {
  ({ page } = await openConsole(browser));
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
