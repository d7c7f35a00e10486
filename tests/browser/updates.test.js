// The Updates page of a fake appliance. The index at POSTHOUSE_INDEX_URL lists the security update 1.0.0-1.
import { after, before } from "node:test";

import { launch, need } from "./browser.js";
import { api, openConsole } from "./console.js";
import { defer, expect, scenario } from "./scenario.js";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

scenario("a security update is offered after the index URL is saved, and is installed on request", async () => {
  const { page } = await openConsole(browser, { path: "/updates", title: "Updates" });
  defer(() => api("PUT", "/updates/settings", { index_url: "" }));
  await expect(page.getByText("The nodes do not check for updates.")).toBeVisible();
  await page.getByRole("button", { name: "Update settings" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("URL of the release index").fill(need("POSTHOUSE_INDEX_URL"));
  await dialog.getByRole("button", { name: "Save", exact: true }).click();

  const offer = page.getByRole("status").filter({ hasText: "Security update 1.0.0-1 is available" });
  const install = offer.getByRole("button", { name: "Install the update" });
  await install.click();
  await dialog.getByRole("button", { name: "Update all nodes" }).click();
  await expect(page.getByText("The nodes are being updated to 1.0.0-1")).toBeVisible();
  await expect(install).toBeDisabled();
});
