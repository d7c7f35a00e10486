// An administrator creates an API token, a script uses it, and the administrator revokes it.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD   a node with the user admin
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, assertFits, httpClient, launch, need, PHONE, shot } from "./browser.js";
import { api, openConsole } from "./console.js";
import { newUser } from "./new-users.js";
import { expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL");
const PAGE = { path: "/api-tokens", title: "API tokens" };

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

async function statusWith(token, path = "/api/v1/users") {
  const client = await httpClient(browser);
  return (await client.get(`${URL}${path}`, { headers: { authorization: `Bearer ${token}` } })).status();
}

scenario("a token is created, shown once, used and revoked", async () => {
  const tab = await openConsole(browser, PAGE);
  const { page } = tab;
  const dialog = page.getByRole("dialog");
  await page.getByRole("button", { name: "Create a token" }).click();
  await dialog.getByLabel("Name").fill("reports");
  await dialog.getByLabel("Allowed networks").fill("office");
  tab.expected.push(/422/);
  await dialog.getByRole("button", { name: "Create" }).click();
  await expect(dialog.getByLabel("Allowed networks")).toHaveAttribute("aria-invalid", "true");
  await dialog.getByLabel("Allowed networks").fill("127.0.0.0/8\n::1");
  await dialog.getByRole("button", { name: "Create" }).click();
  const token = await dialog.getByText(/^pht_/).textContent();
  assert.equal(await statusWith(token), 200);
  assert.equal(await statusWith(token, "/jmap/session"), 401);

  await expect.poll(async () => (await api("GET", "/api-tokens")).find(({ name }) => name === "reports").last_address).not.toBeNull();
  await page.reload();
  const row = page.getByRole("row", { name: /reports admin@example\.test Read-only administrator 127\.0\.0\.0\/8, ::1 .*\((127\.0\.0\.1|::1)\)/ });
  await expect(row).toBeVisible();
  await assertAccessible(page);
  await shot(page, "api-tokens");

  await row.getByRole("button", { name: "Revoke" }).click();
  await dialog.getByRole("button", { name: "Revoke" }).click();
  await expect(row).toBeHidden();
  assert.equal(await statusWith(token), 401);
});

scenario("a domain administrator is offered only that role, also on a phone", async () => {
  await newUser("dora", { rights: "own_domain" });
  const { page } = await openConsole(browser, { ...PAGE, name: "dora", viewport: PHONE });
  await page.getByRole("button", { name: "Create a token" }).click();
  await expect(page.getByLabel("Admin role").getByRole("option")).toHaveText(["Domain administrator"]);
  await assertFits(page);
});
