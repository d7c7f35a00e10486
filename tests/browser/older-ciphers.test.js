// The permission of a migration source to use older ciphers. Saving a source connects to nothing.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD   a node with the user admin
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { DESK, go, launch, need, open, signOn } from "./browser.js";
import { expect, scenario } from "./scenario.js";

let browser;
before(async () => {
  browser = await launch();
});
after(async () => {
  await browser?.close();
});

scenario("older ciphers are off at first, and are saved for each source", async () => {
  const url = need("POSTHOUSE_URL");
  const { page } = await open(browser, url, DESK);
  const dialog = page.getByRole("dialog");
  const permissions = dialog.getByRole("checkbox", { name: "Allow older ciphers" });
  await signOn(page, `${url}/admin`, "admin", need("POSTHOUSE_PASSWORD"));
  await go(page, "Migration");
  await page.getByRole("button", { name: "New migration", exact: true }).click();
  await dialog.getByRole("textbox", { name: "Server" }).fill("127.0.0.1");
  await expect(permissions).not.toBeChecked();
  await permissions.check();

  // EWS runs on the same server as IMAP, so it starts with the same permission.
  await dialog.getByRole("button", { name: "Add Exchange Web Services" }).click();
  await expect(permissions.nth(1)).toBeChecked();
  await permissions.first().uncheck();

  const saved = page.waitForResponse((response) => response.request().method() === "POST" && response.url().endsWith("/migrations"));
  await dialog.getByRole("button", { name: "Save", exact: true }).click();
  const { settings } = await (await saved).json();
  assert.deepEqual(
    settings.origins.map((origin) => origin.allow_older_ciphers === true),
    [false, true],
  );
});
