// The help desk sees only the pages that its role allows, and resets a password.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD   a node with the user admin
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, httpClient, launch, loaded, need, shot } from "./browser.js";
import { api, openConsole } from "./console.js";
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

scenario("each role is offered only the actions that it may take", async () => {
  const [erik, fred] = [await newUser("erik"), await newUser("fred", { rights: "full" })];
  await api("POST", "/groups", { name: "desks", rights: "help_desk", members: [fred] });
  const details = ["Groups and access", "Mobile devices"];
  const forms = ["Forwarding and out of office", "Rights and limits"];
  let page;
  for (const [rights, menus] of [
    ["help_desk", { Erik: ["Reset password", ...details, "Forwarding and out of office", "Recoverable items"], Fred: details }],
    ["read_only", { Erik: forms, Fred: forms }],
    ["own_domain", { Erik: ["Reset password or disable", ...forms, "Sharing", "Delete user"], Fred: forms }],
  ]) {
    await newUser("hanna", { rights });
    ({ page } = await openConsole(browser, { name: "hanna", path: "/users", title: "Users" }));
    for (const [name, items] of Object.entries(menus)) {
      await page.getByRole("button", { name: `More actions for ${name} Example` }).click();
      await expect(page.getByRole("menuitem")).toHaveText(items);
      await page.keyboard.press("Escape");
      await expect(page.getByRole("menu")).toBeHidden();
    }
    await page.goto(`${URL}/admin/users/${fred}?tab=memberships`);
    await expect(page.getByRole("row", { name: /desks.*Help desk/ })).toBeVisible();
    await expect(page.getByRole("button", { name: /^(Save|Delete user|Reset password)$/ })).toHaveCount(0);
    if (rights !== "help_desk") continue;
    for (const [tab, text] of [["devices", "erik has no mobile devices"], ["forwarding", "Mail is forwarded to"], ["recoverable-items", "The mailbox has no recoverable items."]]) {
      await page.goto(`${URL}/admin/users/${erik}?tab=${tab}`);
      await expect(page.getByText(text)).toBeVisible();
    }
  }
  await page.goto(`${URL}/admin/users/${erik}?tab=limits`);
  await page.getByLabel("Admin role", { exact: true }).first().click();
  await expect(page.getByRole("option")).toHaveText(["None", "Domain administrator"]);
});

scenario("a domain administrator cannot select, disconnect or join what has a higher role", async () => {
  await newUser("erik");
  await newUser("fred", { rights: "full" });
  await newUser("hanna", { rights: "own_domain" });
  await api("POST", "/groups", { name: "crew-plain" });
  await api("POST", "/groups", { name: "crew-auditors", rights: "read_only" });
  await openConsole(browser, { name: "fred", path: "/users", title: "Users" });
  const { page } = await openConsole(browser, { name: "hanna", path: "/users", title: "Users" });
  await page.getByRole("checkbox", { name: "Select Erik Example" }).check();
  await expect(page.getByRole("checkbox", { name: "Select Fred Example" })).toHaveCount(0);
  await page.getByRole("button", { name: "Edit selected" }).click();
  await page.getByLabel("Add to a group").fill("crew-");
  await expect(page.getByRole("option")).toHaveText([/crew-plain/]);

  await page.goto(`${URL}/admin/connections`);
  await expect(page.getByRole("button", { name: /^Disconnect: .*hanna/ }).first()).toBeVisible();
  await expect(page.getByRole("row", { name: /fred/ }).first()).toBeVisible();
  await loaded(page);
  await expect(page.getByRole("button", { name: /^Disconnect: .*fred/ })).toHaveCount(0);
});
