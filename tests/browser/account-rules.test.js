// An account rule is previewed and saved, and a user's page explains it and removes an exception.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD   a node with the user admin
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, httpClient, launch, need, shot } from "./browser.js";
import { api, openConsole } from "./console.js";
import { expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL");

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

/** Adds the SCIM connection "entra" with the user Dora, and returns her ID. */
async function provisionDora() {
  const { token } = await api("POST", "/sources/scim", { name: "entra" });
  const client = await httpClient(browser);
  const data = { userName: "dora@example.test", displayName: "Dora Example", title: "Buyer" };
  const created = await client.post(`${URL}/scim/v2/Users`, { headers: { authorization: `Bearer ${token}`, "content-type": "application/scim+json" }, data: JSON.stringify(data) });
  assert.equal(created.status(), 201, await created.text());
  return (await api("GET", "/users/dora")).id;
}

scenario("a rule is previewed and saved, and an exception from it is removed", async () => {
  const dora = await provisionDora();
  await api("POST", "/templates", { name: "buyers", quota_items: 5000 });
  const { page } = await openConsole(browser, { path: "/sources", title: "Directories" });
  await page.getByRole("button", { name: "entra", exact: true }).click();
  const editor = page.getByRole("dialog", { name: "entra" });
  const choose = async (label, option) => {
    await editor.getByLabel(label, { exact: true }).first().click();
    await page.getByRole("option", { name: option, exact: true }).click();
  };
  await editor.getByRole("button", { name: "Add a rule" }).click();
  await choose("Match by", "Job title");
  await editor.getByLabel("Pattern", { exact: true }).fill("buy*");
  await choose("Template", "buyers");
  await editor.getByRole("switch", { name: "Set retention periods" }).check();
  await editor.getByLabel("Trash").fill("30");
  await editor.getByRole("button", { name: "Preview the rules" }).click();
  await expect(editor.getByRole("row", { name: /dora.*Maximum number of messages.*unlimited.*5000.*Rule 1/ })).toBeVisible();
  await expect(editor.getByText("1 account matches.")).toBeVisible();
  const preview = editor.locator(".mantine-ScrollArea-viewport", { has: page.getByRole("table", { name: "Preview the rules" }) }).last();
  assert.equal(await preview.evaluate((area) => area.scrollWidth - area.clientWidth), 0, "no column of the preview is cut off");
  await assertAccessible(page);
  await shot(page, "account-rules");

  await editor.getByRole("button", { name: "Save", exact: true }).click();
  const question = page.getByRole("dialog", { name: "Save rules that delete mail?" });
  await expect(question).toBeVisible();
  assert.equal((await api("GET", `/users/${dora}/applied-rules`)).settings.some((one) => one.origin === "rule"), false);
  await question.getByRole("button", { name: "Save the rules" }).click();
  await expect(editor).toBeHidden();

  await api("PATCH", `/users/${dora}`, { quota_items: 9 });
  await page.goto(`${URL}/admin/users/${dora}?tab=account-rules`);
  const row = page.getByRole("table", { name: "Account rules" }).getByRole("row", { name: /^Maximum number of messages/ });
  await expect(row).toContainText(/9.*Exception from: Rule 1/);
  await row.getByRole("button", { name: "Remove the exception" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Remove the exception" }).click();
  await expect(row).toContainText(/5000\s*Rule 1/);
  await assertAccessible(page);
});

scenario("a folder keeps its retention period while a longer name is typed in another row", async () => {
  await api("POST", "/sources/scim", { name: "okta" });
  const { page } = await openConsole(browser, { path: "/sources", title: "Directories" });
  await page.getByRole("button", { name: "okta", exact: true }).click();
  const dialog = page.getByRole("dialog", { name: "okta" });
  await dialog.getByRole("button", { name: "Add a rule" }).click();
  await dialog.getByRole("switch", { name: "Set retention periods" }).check();
  const [names, days] = ["Folder", "Days"].map((label) => dialog.getByLabel(label, { exact: true }));
  await dialog.getByRole("button", { name: "Add a folder" }).click();
  await names.fill("Lists");
  await days.fill("3650");
  await dialog.getByRole("button", { name: "Add a folder" }).click();
  await names.nth(1).pressSequentially("Lists/News");
  await expect(names.nth(1)).toHaveValue("Lists/News");
  await expect(names.first()).toHaveValue("Lists");
  await expect(days.first()).toHaveValue("3650");
});
