// The page Cluster, against a running node: what one node shows, invitations, and orders that are shown before they are given.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertFits, DESK, go, launch, PHONE, shot } from "./browser.js";
import { openConsole } from "./console.js";
import { expect, scenario } from "./scenario.js";

const NAME = process.env.POSTHOUSE_ADMIN ?? "admin";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

async function clusterPage(viewport = DESK) {
  const tab = await openConsole(browser, { viewport, permissions: ["clipboard-read", "clipboard-write"] });
  await go(tab.page, "Cluster");
  await tab.page.getByRole("heading", { name: "Cluster", level: 1 }).waitFor();
  return tab;
}

scenario("this node, its store and what would be lost with it are shown", async () => {
  const { page } = await clusterPage();
  const nodes = page.getByRole("table", { name: "Nodes" });
  await nodes.getByRole("button", { name: /^1 / }).waitFor();
  await nodes.getByText("active").first().waitFor();
  await page.getByRole("table", { name: "If a node were lost" }).waitFor();
  await shot(page, "cluster-nodes");
  for (const name of ["Stores", "Reachability", "Moves", "Invitations", "Certificates"]) {
    await page.getByRole("tab", { name }).click();
    await page.getByRole("tabpanel", { name }).waitFor();
    await assertFits(page);
    await shot(page, `cluster-${name.toLowerCase()}`);
  }
  await page.getByRole("tab", { name: "Stores" }).click();
  await page.getByRole("table", { name: "Stores" }).getByRole("button", { name: "Store 1" }).waitFor();
});

scenario("the page fits a phone", async () => {
  const tab = await clusterPage(PHONE);
  await tab.page.getByRole("list", { name: "Nodes" }).waitFor();
  await assertFits(tab.page);
  await shot(tab.page, "cluster-phone");
});

scenario("an invitation is shown once, as text and as a picture, with the time that is left", async () => {
  const { page } = await clusterPage();
  await page.getByRole("button", { name: "Invite a node" }).click();
  const dialog = page.getByRole("dialog", { name: "Invite a node" });
  await dialog.getByLabel("Host name of the new node").fill("bad\tname");
  await dialog.getByRole("button", { name: "Create invitation" }).click();
  await dialog.getByRole("alert").first().waitFor();
  await dialog.getByLabel("Host name of the new node").fill("n9.browser.test");
  await dialog.getByRole("button", { name: "Create invitation" }).click();
  await expect(dialog.getByLabel("Code", { exact: true })).toHaveText(/\S{4}/);
  const code = (await dialog.getByLabel("Code", { exact: true }).innerText()).trim();
  await dialog.getByRole("img", { name: "QR code" }).waitFor();
  await dialog.getByText(/^Expires in (1:00:00|59:\d\d)$/).waitFor();
  await dialog.getByRole("button", { name: "Copy the code" }).click();
  await expect.poll(() => page.evaluate(() => navigator.clipboard.readText())).toBe(code);
  await shot(page, "cluster-invite");
  await dialog.getByRole("button", { name: "Close" }).last().click();
  await dialog.waitFor({ state: "hidden" });
  await expect.poll(() => page.content(), "the code is gone from the page").not.toContain(code.slice(0, 20));
  if (code !== "TEST") {
    await page.getByRole("tab", { name: "Invitations" }).click();
    const row = page.getByRole("table", { name: "Invitations" }).getByRole("row", { name: /n9\.browser\.test/ }).first();
    await row.getByText("valid", { exact: true }).waitFor();
    await row.getByRole("button", { name: "Revoke" }).click();
    await page.getByRole("dialog", { name: /^Revoke/ }).getByRole("button", { name: "Revoke" }).click();
    await row.getByText("revoked").waitFor();
  }
});

scenario("an order says first what it does, and nothing is done before it is confirmed", async () => {
  const { page } = await clusterPage();
  const given = [];
  page.on("request", (request) => {
    if (request.url().endsWith("/cluster/orders")) given.push(JSON.parse(request.postData()).dry_run);
  });
  await page.getByRole("table", { name: "Nodes" }).getByRole("button", { name: /^1 / }).click();
  const node = page.getByRole("dialog", { name: /^Node 1/ });
  await node.getByText("Node certificate").waitFor();
  await shot(page, "cluster-node");
  await node.getByRole("button", { name: "Leave" }).click();
  const dialog = page.getByRole("dialog", { name: "Leave the cluster" });
  await dialog.getByText("Planned steps").or(dialog.getByText("This operation is not possible")).first().waitFor();
  const refused = (await dialog.getByText("This operation is not possible").count()) > 0;
  await expect(dialog.getByRole("button", { name: "Leave" })).toBeEnabled({ enabled: !refused });
  await shot(page, "cluster-leave");
  await dialog.getByRole("button", { name: "Cancel" }).click();
  await dialog.waitFor({ state: "hidden" });
  assert.deepEqual([...new Set(given)], [true], "only a dry run was asked for");
});

scenario("the page of a user shows where the mailbox is", async () => {
  const { page } = await clusterPage();
  await go(page, "Users");
  await page.getByPlaceholder("Search name").fill(NAME.split("@")[0]);
  await page.getByRole("row").filter({ hasText: `${NAME.split("@")[0]}@` }).getByRole("button").first().click();
  const user = page.getByRole("main");
  await user.getByRole("tab", { name: "Mailbox" }).click();
  await user.getByText(/^Store 1/).or(user.getByText("There is no mailbox yet.")).first().waitFor();
  await shot(page, "user-mailbox");
});
