// The dashboard and the statistics of a new node.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD   a node with the users admin, anna, bob and chen
// POSTHOUSE_SMTP                      its SMTP address
// POSTHOUSE_PLACE                     an empty folder of that node, for backups
import assert from "node:assert/strict";
import { renameSync } from "node:fs";
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { after, before } from "node:test";

import { assertAccessible, assertFits, DESK, go, launch, loaded, need, PHONE, shot } from "./browser.js";
import { api, openConsole, signedIn } from "./console.js";
import { defer, expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL");

let browser;
/** The page of the running scenario. */
let page;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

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

async function acceptedCount() {
  const { items } = await api("GET", "/messages/counts?days=30");
  return items.filter((count) => count.what === "accepted").reduce((sum, count) => sum + count.messages, 0);
}

/** Delivers a message to each recipient, and returns how many the node has accepted since it was set up. */
async function deliverAndCount(bodies) {
  const total = (await acceptedCount()) + Object.keys(bodies).length;
  for (const [to, body] of Object.entries(bodies)) await deliver(to, body);
  // The node writes its statistics in batches, and a page that opens earlier is refreshed only after a minute.
  await expect.poll(acceptedCount).toBe(total);
  return total;
}

scenario("a new server shows the go-live checklist and does not claim to be healthy", async () => {
  ({ page } = await openConsole(browser));
  await task("Add or import users").getByRole("img", { name: "OK" }).waitFor();
  await task("Install a TLS certificate").getByRole("img", { name: "To do" }).waitFor();
  await task("Create and run a backup job").getByRole("img", { name: "To do" }).waitFor();
  await task("change MX after all other tasks").waitFor();
  await region("Health").getByRole("heading").first().waitFor();
  await expect(task("change MX after all other tasks").getByRole("img", { name: "OK" })).toHaveCount(0);
  await expect(region("Health").getByRole("img", { name: "OK" })).toHaveCount(0);
  await card("Nodes").getByText("1 of 1 online").waitFor();
  await card("Disk usage").getByRole("progressbar").waitFor();
  await card("Last backup").getByText("Never").waitFor();
  await card("TLS certificate").getByText(/\d+ days left/).waitFor();
});

scenario("received mail appears in the charts and in the fullest mailboxes", async () => {
  const total = await deliverAndCount({ "anna@example.test": "A line of text.\r\n".repeat(4000), "bob@example.test": "Short." });
  ({ page } = await openConsole(browser));
  await go(page, "Statistics");
  const accepted = region("Accepted");
  await accepted.getByRole("img", { name: new RegExp(`^Accepted: ${total} in 30 days`) }).waitFor();
  await accepted.getByText("Show as table").click();
  await accepted.getByRole("table").waitFor();
  const cells = accepted.getByRole("cell");
  await expect(cells).toHaveCount(30);
  await expect.poll(async () => (await cells.allInnerTexts()).reduce((sum, count) => sum + Number(count), 0)).toBe(total);
  await accepted.getByText("Show as table").click();
  await region("Rejected").getByText("There were no messages in this period.").waitFor();
  await expect(region("Rejected")).not.toContainText("Peak");
  await checkLayout("statistics");

  await openDashboard();
  await region("Mail in the last 14 days").getByText(`Accepted: ${total}`, { exact: true }).waitFor();
  await expect(region("Fullest mailboxes").getByRole("listitem").first()).toHaveText(/anna@example\.test\s+6\d\.\d KB/, { useInnerText: true });
  await checkLayout("dashboard");
});

scenario("a backup completes its task, and a failed backup is a finding that leads to its page", async () => {
  const target = need("POSTHOUSE_PLACE");
  const total = await deliverAndCount({ "bob@example.test": "Short.", "chen@example.test": "Short." });
  defer(async () => {
    for (const plan of (await api("GET", "/backup-plans")).items) await api("DELETE", `/backup-plans/${plan.id}`);
  });
  ({ page } = await openConsole(browser));
  await task("Create and run a backup job").getByRole("link").click();
  await press("Add a backup job");
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Storage type").selectOption("folder");
  await dialog.getByLabel("Path").fill(target);
  for (const label of ["Backup passphrase", "Confirm passphrase"]) await dialog.getByLabel(label).fill("passphrase of the job");
  await press("Save");
  await press("Back up now");
  await region("Nightly").getByText(`4 mailboxes with ${total} messages`).waitFor();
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

scenario("the Raft counters are on the Cluster page", async () => {
  ({ page } = await openConsole(browser));
  await go(page, "Cluster");
  await page.getByRole("tab", { name: "Replication" }).click();
  await page.getByRole("table", { name: "Replication status" }).getByText("leader: node 1").first().waitFor();
});

scenario("the health is unknown when the status cannot be refreshed", async () => {
  ({ page } = await signedIn(browser));
  await page.clock.install();
  await openDashboard();
  await card("Nodes").waitFor();
  await page.route("**/api/v1/status", (route) => route.fulfill({ status: 408 }));
  await page.clock.fastForward(10_000);
  await region("Health").getByRole("heading", { name: "The current status is unknown" }).waitFor();
  await expect(card("Nodes")).toHaveCount(0);
});
