// The help desk sees only the pages that its role allows, and resets a password.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD   a node with the user admin
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, httpClient, launch, loaded, need, shot } from "./browser.js";
import { openConsole } from "./console.js";
import { newUser } from "./new-users.js";
import { expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL");
const PAGES = { "/users": "Users", "/messages": "Message tracking", "/queue": "Queue", "/failures": "Failed sign-ins", "/api-tokens": "API tokens" };

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

async function openAsHelpDesk(options) {
  await newUser("hanna", { rights: "help_desk" });
  return (await openConsole(browser, { name: "hanna", ...options })).page;
}

scenario("the menu leads only to pages whose requests are allowed", async () => {
  const page = await openAsHelpDesk();
  const denied = [];
  page.on("response", (response) => response.status() === 403 && denied.push(response.url()));
  for (const [path, title] of Object.entries(PAGES)) {
    await page.goto(`${URL}/admin${path}`);
    await page.getByRole("heading", { name: title, level: 1 }).waitFor();
    await loaded(page);
    const links = await page.getByRole("navigation").getByRole("link").evaluateAll((all) => all.map((link) => link.pathname));
    assert.ok(links.includes(`/admin${path}`), path);
    const others = links.filter((link) => link.startsWith("/admin/") && !(link.slice("/admin".length) in PAGES));
    assert.deepEqual(others.filter((link) => !/^\/admin\/($|help)/.test(link)), []);
  }
  assert.deepEqual(denied, []);
});

scenario("a user's password is reset, and an administrator has no actions", async () => {
  await newUser("erik");
  const page = await openAsHelpDesk({ path: "/users", title: "Users" });
  await page.getByText("Erik Example").click();
  await page.getByRole("button", { name: "Reset password" }).click();
  const dialog = page.getByRole("dialog");
  const password = "Another-Horse-7-Staple";
  await dialog.getByLabel("Password", { exact: true }).fill(password);
  await dialog.getByRole("button", { name: "Save" }).click();
  await expect(page.getByText("The password has been reset.")).toBeVisible();
  await assertAccessible(page);
  await shot(page, "help-desk-user");
  const client = await httpClient(browser);
  const session = await client.post(`${URL}/api/v1/session`, { headers: { "x-posthouse-request": "1" }, data: { name: "erik", password } });
  assert.equal((await session.json()).code, "password_expired");

  await page.goBack();
  await page.getByRole("button", { name: "Hanna Example", exact: true }).click();
  await expect(page.getByText("The help desk cannot change an administrator.")).toBeVisible();
  await expect(page.getByRole("button", { name: "Reset password" })).toBeHidden();
});
