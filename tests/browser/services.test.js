// An administrator switches and moves a service, and reviews the load of the node.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD   a node with the users admin, anna and bob
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { after, before } from "node:test";

import { assertAccessible, assertFits, go, launch, PHONE, shot } from "./browser.js";
import { api, openConsole } from "./console.js";
import { defer, expect, scenario } from "./scenario.js";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

/** Returns the ports on which the node listens for a service. */
async function portsOf(name) {
  const { items } = await api("GET", "/services");
  return items.find((service) => service.name === name).addresses.map((address) => Number(address.split(":")[1]));
}

/** Returns the first data that a port on the loopback address sends. */
async function greeting(port) {
  const socket = connect(port, "127.0.0.1");
  const [data] = await once(socket, "data");
  socket.destroy();
  return data.toString();
}

/** Opens the dialog of POP3, lets `edit` change it, and saves it. */
async function editPop3(page, edit) {
  await page.getByRole("button", { name: "POP3 pop3", exact: true }).click();
  const dialog = page.getByRole("dialog");
  await edit(dialog);
  await assertAccessible(page);
  await shot(page, "services-dialog");
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.waitFor({ state: "detached" });
}

scenario("POP3 is turned off and on, and moves once its new port is free", async () => {
  const { page } = await openConsole(browser);
  await go(page, "Services");
  const status = page.getByRole("row", { name: /^POP3 pop3 / }).getByRole("cell").nth(1);
  const [first] = await portsOf("pop3");
  await editPop3(page, (dialog) => dialog.getByRole("switch").click());
  await expect(status).toHaveText("Turned off");
  await assert.rejects(greeting(first), { code: "ECONNREFUSED" });
  await editPop3(page, (dialog) => dialog.getByRole("switch").click());
  const [second] = await portsOf("pop3");

  const occupant = createServer().listen(0, "127.0.0.1");
  defer(() => occupant.close());
  await once(occupant, "listening");
  const { port } = occupant.address();
  await editPop3(page, (dialog) => dialog.getByLabel("Port", { exact: true }).fill(String(port)));
  await page.getByRole("alert").filter({ hasText: `POP3 is not listening on 127.0.0.1:${port}` }).waitFor();
  await shot(page, "services-occupied");
  assert.match(await greeting(second), /^\+OK/);
  occupant.close();
  await expect(status).toHaveText("Listening");
  assert.match(await greeting(port), /^\+OK/);

  await page.getByRole("button", { name: "Admin console admin" }).click();
  await page.getByRole("dialog").getByText("cannot be changed here").waitFor();
  await expect(page.getByRole("dialog").getByRole("button", { name: "Save" })).toHaveCount(0);
});

scenario("the dashboard leads to the node's history, which is exported", async () => {
  await expect.poll(async () => (await api("GET", "/performance")).nodes[0].points.some((point) => point.connections !== null)).toBe(true);
  const { page } = await openConsole(browser);
  await page.getByRole("img", { name: /^Processor\. Average/ }).waitFor();
  await shot(page, "performance-dashboard");
  await page.getByRole("link", { name: "Performance history" }).click();
  await page.getByRole("heading", { name: "Performance", level: 1 }).waitFor();
  const downloading = page.waitForEvent("download");
  await page.getByRole("button", { name: "Export as CSV" }).click();
  const lines = readFileSync(await (await downloading).path(), "utf8").trim().split("\r\n");
  assert.equal(lines.length, 61);
  assert.match(lines[0], /^node,time,processor_percent,/);
});

scenario("the statistics rank the senders and recipients", async () => {
  const socket = connect((await portsOf("smtp"))[0], "127.0.0.1");
  defer(() => socket.destroy());
  await once(socket, "data");
  const message = "From: news@sender.example\r\nSubject: News\r\n\r\nText\r\n.";
  for (const line of ["EHLO client.example", "MAIL FROM:<news@sender.example>", "RCPT TO:<anna@example.test>", "DATA", message]) {
    socket.write(`${line}\r\n`);
    assert.match(String(await once(socket, "data")), /^[23]/);
  }
  await expect.poll(async () => (await api("GET", "/messages/top-addresses")).senders.length).toBe(1);
  const { page } = await openConsole(browser);
  await go(page, "Statistics");
  await page.getByRole("table", { name: /^Top senders/ }).getByRole("row", { name: /^news@sender\.example 1 / }).waitFor();
  await page.getByRole("table", { name: /^Top recipients/ }).getByRole("row", { name: /^anna@example\.test 1 / }).waitFor();
  await assertAccessible(page);
  await shot(page, "top-addresses");
});

scenario("the charts of every period leave gaps empty", async () => {
  const { page } = await openConsole(browser);
  await page.route("**/api/v1/performance?*", async (route) => {
    const json = await (await route.fetch()).json();
    const [node] = json.nodes;
    node.points = node.points.map(({ at }, index) => (index >= 20 && index < 30 ? { at } : {
      at, processor_percent: 30 + 20 * Math.sin(index / 5), connections: 100 + (index % 40),
      memory_used_bytes: 3e9, memory_total_bytes: 8e9, disk_used_bytes: 4e10 + index * 1e8, disk_total_bytes: 1e11,
    }));
    await route.fulfill({ json });
  });
  // The dashboard has already loaded the real history of the last hour.
  await page.reload();
  await go(page, "Performance");
  for (const period of ["24 hours", "7 days", "30 days", "1 year", "1 hour"]) {
    await page.getByRole("combobox", { name: "Period" }).click();
    await page.getByRole("option", { name: period }).click();
    await expect(page.getByRole("img", { name: /^Memory\. Average: 37\.5%/ }).locator("polyline")).toHaveCount(2);
    await shot(page, `performance-${period.replace(" ", "-")}`);
  }
  await assertAccessible(page);
  await page.setViewportSize(PHONE);
  await assertFits(page);
  await shot(page, "performance-phone");
});
