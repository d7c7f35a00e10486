// The dashboard and the statistics of a new node.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD   a node with the users admin and anna
// POSTHOUSE_SMTP                      its SMTP address
// POSTHOUSE_PLACE                     an empty folder of that node, for backups
import assert from "node:assert/strict";
import { renameSync } from "node:fs";
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { setTimeout } from "node:timers/promises";

import { assertAccessible, assertFits, DESK, finish, go, launch, loaded, need, open, PHONE, shot, signOn } from "./browser.js";

const URL = need("POSTHOUSE_URL");

let browser;
let tab;
let page;
before(async () => {
  browser = await launch();
  tab = await open(browser, URL, DESK);
  ({ page } = tab);
  await page.clock.install();
  await signOn(page, URL, "admin", need("POSTHOUSE_PASSWORD"));
  await region("Health").waitFor();
});
after(async () => {
  try {
    await finish(tab);
  } finally {
    await browser?.close();
  }
});

const region = (name) => page.getByRole("region", { name, exact: true });
const card = (title) => page.getByRole("main").getByRole("link", { name: new RegExp(`^${title}`) });
const task = (name) => region("Go-live checklist").getByRole("listitem").filter({ hasText: name });
const press = (name) => page.getByRole("button", { name, exact: true }).click();

async function openDashboard() {
  await page.goto(`${URL}/admin/`);
  await region("Health").waitFor();
  await loaded(page);
}

async function checkLayout(name) {
  await assertAccessible(page);
  await shot(page, name);
  await page.setViewportSize(PHONE);
  await shot(page, `${name}-phone`);
  await assertFits(page);
  await page.setViewportSize(DESK);
}

async function deliver(to, body) {
  const [host, port] = need("POSTHOUSE_SMTP").split(":");
  const socket = connect(Number(port), host);
  const lines = ["HELO remote.example", "MAIL FROM:<sender@remote.example>", `RCPT TO:<${to}>`, "DATA", `From: sender@remote.example\r\nSubject: Test\r\n\r\n${body}\r\n.`];
  for await (const reply of createInterface({ input: socket })) {
    assert.match(reply, /^[23]/);
    if (lines.length === 0) break;
    socket.write(`${lines.shift()}\r\n`);
  }
  socket.destroy();
}

/** The node writes its statistics in batches, and a page that opens earlier is refreshed only after a minute. */
async function waitUntilCounted(messages) {
  for (const deadline = Date.now() + 20_000; Date.now() < deadline; await setTimeout(100)) {
    const { items } = await (await page.request.get(`${URL}/api/v1/messages/counts?days=30`)).json();
    const accepted = items.filter((count) => count.what === "accepted");
    if (accepted.reduce((sum, count) => sum + count.messages, 0) >= messages) return;
  }
  assert.fail(`the node has not counted ${messages} messages`);
}

test("a new server shows the go-live checklist and does not claim to be healthy", async () => {
  await task("Add or import users").getByRole("img", { name: "OK" }).waitFor();
  await task("Install a TLS certificate").getByRole("img", { name: "To do" }).waitFor();
  await task("Create and run a backup job").getByRole("img", { name: "To do" }).waitFor();
  assert.equal(await task("Publish the MX").getByRole("img", { name: "OK" }).count(), 0);
  assert.equal(await region("Health").getByRole("img", { name: "OK" }).count(), 0);
  await card("Nodes").getByText("1 of 1 online").waitFor();
  await card("Disk usage").getByRole("progressbar").waitFor();
  await card("Last backup").getByText("Never").waitFor();
  await card("TLS certificate").getByText(/\d+ days left/).waitFor();
});

test("received mail appears in the charts and in the fullest mailboxes", async () => {
  await deliver("anna@example.test", "A line of text.\r\n".repeat(4000));
  await deliver("bob@example.test", "Short.");
  await waitUntilCounted(2);
  await go(page, "Statistics");
  const accepted = region("Accepted");
  await accepted.getByRole("img", { name: /^Accepted: 2 in 30 days/ }).waitFor();
  await accepted.getByText("Show as table").click();
  await accepted.getByRole("table").waitFor();
  const counts = await accepted.getByRole("cell").allInnerTexts();
  assert.deepEqual([counts.length, counts.reduce((sum, count) => sum + Number(count), 0)], [30, 2]);
  await accepted.getByText("Show as table").click();
  await region("Rejected").getByText("There were no messages in this period.").waitFor();
  assert.doesNotMatch(await region("Rejected").innerText(), /Peak/);
  await checkLayout("statistics");

  await openDashboard();
  await region("Mail in the last 14 days").getByText("Accepted: 2", { exact: true }).waitFor();
  assert.match(await region("Fullest mailboxes").getByRole("listitem").first().innerText(), /anna@example\.test\s+6\d\.\d KB/);
  await checkLayout("dashboard");
});

test("a backup completes its task, and a failed backup is a finding that leads to its page", async () => {
  const target = need("POSTHOUSE_PLACE");
  await task("Create and run a backup job").getByRole("link").click();
  await press("Add a backup job");
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Storage type").selectOption("folder");
  await dialog.getByLabel("Path").fill(target);
  for (const label of ["Backup passphrase", "Confirm passphrase"]) await dialog.getByLabel(label).fill("passphrase of the job");
  await press("Save");
  await press("Back up now");
  await region("Nightly").getByText(/4 mailboxes with 2 messages/).waitFor();
  await openDashboard();
  await task("Create and run a backup job").getByRole("img", { name: "OK" }).waitFor();
  await card("Last backup").getByText("0 min ago").waitFor();

  renameSync(target, `${target}.gone`);
  await card("Last backup").click();
  await press("Back up now");
  await region("Nightly").getByText(/failed, and the last successful backup/).waitFor();
  await openDashboard();
  await region("Health").getByRole("heading", { name: /critical problem/ }).waitFor();
  await card("Last backup").getByRole("img", { name: "Critical" }).waitFor();
  await checkLayout("dashboard-finding");
  await region("Health").getByRole("link", { name: "Go to System › Backup" }).click();
  await page.getByRole("heading", { name: "Backup", level: 1 }).waitFor();
});

test("the Raft counters are on the Cluster page", async () => {
  await go(page, "Cluster");
  await page.getByRole("tab", { name: "Replication" }).click();
  await page.getByRole("table", { name: "Replication status" }).getByText("leader: node 1").first().waitFor();
});

test("the health is unknown when the status cannot be refreshed", async () => {
  await openDashboard();
  await page.route("**/api/v1/status", (route) => route.fulfill({ status: 408 }));
  await page.clock.fastForward(10_000);
  await region("Health").getByRole("heading", { name: "The current status is unknown" }).waitFor();
  assert.equal(await card("Nodes").count(), 0);
});
