// The preview of a directory connection is visible at once, predicts conflicts, and offers the skipped domains as aliases.
import { after, before } from "node:test";

import { launch, loaded, need, shot } from "./browser.js";
import { openConsole } from "./console.js";
import { expect, scenario } from "./scenario.js";

const CONNECTION = need("POSTHOUSE_CONNECTION");

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

scenario("the preview appears in view, and a skipped domain becomes an alias", async () => {
  const { page } = await openConsole(browser, { path: "/sources", title: "Directories", viewport: { width: 1280, height: 800 } });
  await loaded(page);
  const dialog = page.getByRole("dialog");
  await page.getByRole("row", { name: new RegExp(`^${CONNECTION}`) }).getByRole("button").first().click();
  await dialog.getByRole("button", { name: "Test and preview" }).click();
  await expect(dialog.getByText(/^Connected to /)).toBeInViewport();
  await expect(dialog.getByText(/anna@example.test belongs to a local account/)).toBeInViewport();
  await dialog.getByRole("row", { name: /User anna/ }).getByText("disabled because of a conflict").waitFor();
  await shot(page, "directory-preview");

  const skipped = dialog.getByRole("group", { name: "old.test" });
  await skipped.getByText("Addresses in old.test: 1").waitFor();
  await skipped.getByRole("button", { name: "Add as domain alias" }).click();
  await skipped.getByRole("status").waitFor();
  await dialog.getByRole("button", { name: "Synchronise now" }).click();
  await expect(dialog.getByText("The directory was synchronised")).toBeInViewport();
  await expect(skipped).toBeHidden();

  await dialog.getByRole("button", { name: "Mapping options" }).click();
  await expect(dialog.getByRole("combobox", { name: "Entries to map" })).toBeInViewport();
});
