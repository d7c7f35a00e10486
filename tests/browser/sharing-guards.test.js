// Shares, delegates and settings are not changed by one stray click or by contradictory input.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { launch } from "./browser.js";
import { api, openConsole } from "./console.js";
import { newUsers } from "./new-users.js";
import { person, URL } from "./planning.js";
import { expect, scenario } from "./scenario.js";

let browser;
before(async () => { browser = await launch(); });
after(() => browser?.close());

scenario("a share ends only after a question", async () => {
  const [, dora] = (await newUsers("chen", "dora")).map((id) => `a${id.replaceAll("-", "")}`);
  const { page, button, jmap, folders } = await person(browser, "chen", "UTC", { path: null });
  const { id } = (await jmap("AddressBook/set", { create: { book: { name: "Suppliers" } } })).created.book;
  await jmap("AddressBook/set", { update: { [id]: { shareWith: { [dora]: { mayRead: true } } } } });
  const sharees = async () => Object.keys((await folders("AddressBook")).find((book) => book.id === id).shareWith ?? {});
  await page.goto(`${URL}/contacts`);
  await button("More actions for Suppliers").click();
  await page.getByRole("menuitem", { name: "Share" }).click();

  const remove = page.getByRole("button", { name: "Remove Dora Example" });
  const question = page.getByRole("dialog", { name: "Stop sharing with Dora Example" });
  await remove.click();
  await question.getByRole("button", { name: "Cancel" }).click();
  await expect(question).toHaveCount(0);
  assert.deepEqual(await sharees(), [dora]);
  await remove.click();
  await question.getByRole("button", { name: "Remove" }).click();
  await expect.poll(sharees).toEqual([]);
});

scenario("adding an existing delegate is refused", async () => {
  const [owner] = await newUsers("anna", "bob");
  await api("POST", `/users/${owner}/delegates`, { who: "bob" });
  const { dialog, button } = await person(browser, "anna", "UTC", { path: "/settings/sharing" });
  await button("Add delegate").click();
  await dialog.getByLabel("New delegate").fill("bob");
  await button("Save").click();
  await expect(dialog.getByRole("alert")).toContainText("already a delegate");
});

scenario("the console refuses a threshold for rejection below that for Junk", async () => {
  const { page } = await openConsole(browser, { path: "/filter", title: "Spam and antivirus" });
  await page.getByRole("textbox", { name: "Spam score threshold for rejection" }).fill("3");
  await page.getByRole("button", { name: "Save", exact: true }).click();
  await expect(page.getByText("must be higher than the threshold for Junk")).toBeVisible();
  assert.equal((await api("GET", "/settings")).find(({ name }) => name === "filter.reject_score").value, 0);
});

scenario("a double click on a checkbox of the console acts once", async () => {
  const { page } = await openConsole(browser, { path: "/settings", title: "All settings" });
  const box = page.getByRole("checkbox", { name: "Only settings that differ from the default" });
  await box.dblclick({ delay: 50 });
  await expect(box).toBeChecked();
});
