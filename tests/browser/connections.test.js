// An administrator finds a mail client and a web session, and disconnects them.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD   a node with the users admin, anna and bob
// POSTHOUSE_IMAPS                     its IMAP port with implicit TLS, as host:port
import assert from "node:assert/strict";
import { after, before } from "node:test";
import { createInterface } from "node:readline";
import { connect } from "node:tls";

import { assertAccessible, assertFits, DESK, go, httpClient, launch, need, PHONE, shot } from "./browser.js";
import { openConsole } from "./console.js";
import { scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL");
const PASSWORD = need("POSTHOUSE_PASSWORD");

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

/** Signs in over IMAP. Returns a function that reads the next line, or `undefined` once the server has closed the connection. */
async function imapClient(context, user) {
  const [host, port] = need("POSTHOUSE_IMAPS").split(":");
  const socket = connect({ host, port: Number(port), rejectUnauthorized: false });
  context.after(() => socket.destroy());
  const lines = createInterface({ input: socket, crlfDelay: Infinity })[Symbol.asyncIterator]();
  const readLine = async () => (await lines.next()).value;
  await readLine();
  socket.write(`a LOGIN ${user} "${PASSWORD}"\r\n`);
  assert.match(await readLine(), /^a OK/);
  return readLine;
}

async function openConnections(viewport) {
  const tab = await openConsole(browser, { viewport });
  await go(tab.page, "Connections");
  return tab;
}

async function confirm(page) {
  await page.getByRole("dialog").getByRole("button", { name: "Disconnect", exact: true }).click();
}

scenario("a mail client is found and disconnected", async (context) => {
  const readLine = await imapClient(context, "anna");
  await imapClient(context, "bob");
  const { page } = await openConnections(DESK);
  await page.getByRole("row", { name: /bob@example\.test IMAP 127\.0\.0\.1 Yes/ }).waitFor();
  await assertAccessible(page);
  await shot(page, "connections");

  await page.getByRole("searchbox", { name: "Search", exact: true }).fill("anna");
  await page.getByRole("row", { name: /bob@/ }).waitFor({ state: "detached" });
  await page.getByRole("button", { name: /^Disconnect: IMAP, anna@/ }).click();
  await page.getByRole("dialog", { name: "Disconnect anna@example.test?" }).waitFor();
  await assertAccessible(page);
  await shot(page, "connections-disconnect");
  await confirm(page);
  await page.getByText("The client was disconnected.").waitFor();
  assert.equal(await readLine(), "* BYE disconnected by an administrator");
  assert.equal(await readLine(), undefined);
  await page.getByText("No connections match").waitFor();
});

scenario("a web session is ended on a phone, and so is the administrator's own", async () => {
  const request = await httpClient(browser);
  const session = `${URL}/api/v1/session`;
  await request.post(session, { headers: { "X-Posthouse-Request": "1" }, data: { name: "bob", password: PASSWORD } });
  assert.equal((await request.get(session)).status(), 200);

  const { page } = await openConnections(PHONE);
  await page.getByLabel("Show", { exact: true }).selectOption("Web sessions");
  await assertFits(page);
  await assertAccessible(page);
  await shot(page, "connections-phone");
  await page.getByRole("button", { name: /^Disconnect: Web session, bob@/ }).click();
  await confirm(page);
  await page.getByText("The client was disconnected.").waitFor();
  assert.equal((await request.get(session)).status(), 401);

  await page.getByRole("listitem").filter({ hasText: "This browser" }).getByRole("button").click();
  await page.getByText("This is your own session.").waitFor();
  await confirm(page);
  await page.getByRole("button", { name: "Sign in", exact: true }).waitFor();
});
