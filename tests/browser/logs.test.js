// The log with its date range, download and debug topics, the list of services, and the support bundle.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { after, before } from "node:test";

import { assertAccessible, assertFits, go, launch, loaded, need, PHONE, shot } from "./browser.js";
import { api, openConsole, signedIn } from "./console.js";
import { defer, expect, scenario } from "./scenario.js";

const BASE = need("POSTHOUSE_URL").replace(/\/$/, "");
const PASSWORD = need("POSTHOUSE_PASSWORD");

let browser;
/** The page of the running scenario. */
let page;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

const button = (name) => page.getByRole("button", { name, exact: true });

async function download(name) {
  const [file] = await Promise.all([page.waitForEvent("download"), button(name).click()]);
  return { name: file.suggestedFilename(), bytes: readFileSync(await file.path()) };
}

/** Fails a TLS handshake on the admin port, which logs a debug line, and returns the client's address as the log shows it. */
async function failHandshake() {
  const { hostname, port } = new URL(BASE);
  const socket = connect(Number(port), hostname);
  await once(socket, "connect");
  const address = `${socket.localAddress}:${socket.localPort} `;
  const closed = new Promise((resolve) => socket.on("error", () => {}).on("close", resolve));
  socket.resume().write(Buffer.from([0x16, 3, 1, 0, 4, 0xff, 0, 0, 0]));
  await closed;
  return address;
}

const linesAbout = async (text) => (await api("GET", `/logs?contains=${encodeURIComponent(text)}`)).items;

scenario("the log is searched within a date range and downloaded", async () => {
  ({ page } = await openConsole(browser));
  await go(page, "Log");
  await assertAccessible(page);
  await shot(page, "log");
  await page.getByLabel("Contains").fill("serving host=");
  await page.getByLabel("To", { exact: true }).fill("2020-01-01T00:00");
  await button("Search").last().click();
  await page.getByText("No matching log entries").waitFor();
  assert.equal((await download("Download")).bytes.length, 0);
  await page.getByLabel("From", { exact: true }).fill("2021-01-01T00:00");
  await page.getByText("The end of the range is before its start.").waitFor();
  await page.getByLabel("To", { exact: true }).fill("2999-01-01T00:00");
  await button("Search").last().click();
  await page.getByRole("cell", { name: /^serving host=/ }).waitFor();
  const file = await download("Download");
  assert.match(file.name, /^posthouse-log-\d{8}-\d{6}\.txt$/);
  assert.match(file.bytes.toString(), /^\S+Z \S+ info {2}operation: serving host=.*\n$/);
});

scenario("a debug topic adds log lines until it is turned off", async () => {
  ({ page } = await openConsole(browser));
  defer(() => api("PUT", "/logs/debug", { minutes: 1, topics: [] }));
  await go(page, "Log");
  const earlier = await failHandshake();
  await button("Debug logging").click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Client connections").check();
  await assertAccessible(page);
  await shot(page, "log-debug");
  await dialog.getByRole("button", { name: "Save" }).click();
  await page.getByText("Client connections (60 minutes left)").waitFor();
  await dialog.waitFor({ state: "hidden" });
  await assertAccessible(page);
  await shot(page, "log-debugging");
  const client = await failHandshake();
  await expect.poll(async () => (await linesAbout(client)).map((line) => line.level)).toEqual(["debug"]);
  await button("Turn off debug logging").click();
  await page.getByText("Debug logging is on").waitFor({ state: "hidden" });
  const later = await failHandshake();
  const audit = async () => (await api("GET", "/audit?search=debug logging")).map((line) => line.text);
  await expect.poll(audit).toEqual(["disabled debug logging", "enabled debug logging for 60 minutes: clients"]);
  for (const unlogged of [earlier, later]) assert.deepEqual(await linesAbout(unlogged), []);
});

scenario("the port that is shown for a service accepts connections", async () => {
  ({ page } = await openConsole(browser));
  await go(page, "Services");
  await assertAccessible(page);
  await shot(page, "services");
  const row = page.getByRole("row").filter({ hasText: "SMTP (inbound mail)" });
  const cells = row.getByRole("cell");
  await expect(cells.nth(1)).toHaveText("Listening");
  await expect(cells.nth(3)).toHaveText("STARTTLS");
  const [, , port, , ip] = await cells.allTextContents();
  const socket = connect(Number(port), ip);
  const [greeting] = await once(socket, "data");
  socket.destroy();
  assert.match(greeting.toString(), /^220 /);
  await page.getByRole("row").filter({ hasText: "imaps" }).getByRole("link", { name: "Access rules" }).click();
  await page.getByRole("heading", { name: "Access rules", level: 1 }).waitFor();
});

scenario("a node that is not an appliance shows its version and how to update it", async () => {
  ({ page } = await openConsole(browser));
  const [node] = (await api("GET", "/updates")).nodes;
  await go(page, "Updates");
  const row = page.getByRole("row").filter({ hasText: node.host });
  await row.getByRole("cell", { name: node.running, exact: true }).waitFor();
  await expect(row).toHaveText(/not an appliance: install the new release/, { useInnerText: true });
  await assertAccessible(page);
});

scenario("the update settings are saved, and a failed check is shown", async () => {
  ({ page } = await openConsole(browser));
  defer(() => api("PUT", "/updates/settings", { index_url: "" }));
  await go(page, "Updates");
  await page.getByRole("button", { name: "Update settings" }).click();
  const editor = page.getByRole("dialog");
  await editor.getByLabel("URL of the release index").fill(`${BASE}/releases.index`);
  await editor.getByLabel("Maintenance window").fill("Sun 02:00-04:00");
  await editor.getByRole("button", { name: "Save", exact: true }).click();
  await page.getByText("at these times: Sun 02:00-04:00").waitFor();
  await page.getByRole("button", { name: "Check for updates" }).click();
  await page.getByText("The check for updates failed").waitFor();
});

scenario("a support bundle is downloaded and audited, and only by full administrators", async () => {
  ({ page } = await openConsole(browser));
  await go(page, "Support bundle");
  const file = await download("Download support bundle");
  await page.getByText(`The support bundle ${file.name} was created.`).waitFor();
  await assertAccessible(page);
  await shot(page, "support");
  for (const name of ["status.json", "cluster.json", "updates.json", "services.json", "settings.json", "log.txt"]) assert.ok(file.bytes.includes(name), name);
  await expect.poll(() => api("GET", "/audit?search=support bundle")).toHaveLength(1);

  await api("POST", "/users", { name: "reader", password: PASSWORD, rights: "read_only" });
  const reader = await signedIn(browser, { name: "reader" });
  await reader.page.goto(`${BASE}/admin/support`);
  await reader.page.getByText("Only full administrators can download a support bundle").waitFor();
  assert.equal((await reader.context.request.get(`${BASE}/api/v1/support-bundle`)).status(), 403);
});

scenario("the pages fit on a phone", async () => {
  ({ page } = await signedIn(browser, { viewport: PHONE }));
  for (const [path, title] of Object.entries({ log: "Log", services: "Services", support: "Support bundle" })) {
    await page.goto(`${BASE}/admin/${path}`);
    await page.getByRole("heading", { name: title, level: 1 }).waitFor();
    await loaded(page);
    await assertFits(page);
    await shot(page, `${path}-phone`);
  }
});
