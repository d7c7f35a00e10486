// The forms for the client host name, the floating address and alerts, on a cluster of three nodes with a mock address service.
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { after, before } from "node:test";

import { assertAccessible, go, launch } from "./browser.js";
import { api, openConsole } from "./console.js";
import { defer, expect, scenario } from "./scenario.js";

let browser;
/** The page of the running scenario. */
let page;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

const click = (name) => page.getByRole("button", { name, exact: true }).click();

/** Causes the finding about a missing client host name until the scenario ends. */
async function clearClientHostName() {
  const { value } = (await api("GET", "/settings")).find((setting) => setting.name === "clients.host_name");
  if (!value) return;
  defer(() => api("PUT", "/settings/clients.host_name", { value }));
  await api("PUT", "/settings/clients.host_name", { value: null });
}

scenario("a finding is silenced, and the test of a channel reaches its webhook", async (t) => {
  await clearClientHostName();
  ({ page } = await openConsole(browser));
  const received = [];
  const webhook = createServer(async (request, response) => {
    received.push(...(await json(request)).alerts.map((alert) => alert.kind));
    response.end();
  }).listen(0, "127.0.0.1");
  t.after(() => webhook.close());
  await once(webhook, "listening");

  await go(page, "Alerts");
  const finding = page.getByRole("row").filter({ hasText: "has no client host name" });
  await finding.getByRole("button", { name: "Silence" }).click();
  await click("Save");
  await finding.getByText("Silenced").waitFor();

  await click("Add a channel");
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Name").fill("Operations");
  await dialog.getByLabel("Type").selectOption("JSON webhook");
  await dialog.getByLabel("URL").fill(`http://127.0.0.1:${webhook.address().port}/`);
  await click("Save");
  await click("Test Operations");
  await page.getByText("The test was accepted.").waitFor();
  await expect.poll(() => received).toContain("test");
  await assertAccessible(page);
});

scenario("one form sets the floating address and the client host name, and a button tests the failover", async () => {
  ({ page } = await openConsole(browser));
  await go(page, "Cluster");
  await page.getByRole("tab", { name: "Floating address" }).click();
  await click("Set up a floating address");
  await page.getByLabel("IP addresses").fill("192.0.2.99");
  await page.getByRole("dialog").getByLabel("Client host name").fill("mail.example.test");
  await click("Save");
  await page.getByText("in use by the host with MAC address").first().waitFor();
  await page.getByLabel("IP addresses").fill("192.0.2.10");
  await click("Save");
  await page.getByText("Holder", { exact: true }).waitFor();
  await page.getByText("Eligible", { exact: true }).nth(1).waitFor();

  await click("Test failover");
  await click("Move the address");
  await page.getByText(/The address moved from node .+ in \d+ ms/).waitFor();
  await assertAccessible(page);
});
