// The archive: an administrator switches it on, and somebody who is none searches it.
import assert from "node:assert/strict";
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { after, before } from "node:test";

import { assertFits, DESK, finish, go, launch, need, open, PHONE, shot, signOn } from "./browser.js";
import { api, openConsole } from "./console.js";
import { expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
const PASSWORD = need("POSTHOUSE_PASSWORD");

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

async function deliver(to, message) {
  const [host, port] = need("POSTHOUSE_SMTP").split(":");
  const socket = connect(Number(port), host);
  const lines = ["HELO remote.example", "MAIL FROM:<sender@remote.example>", `RCPT TO:<${to}>`, "DATA", `${message}\r\n.`];
  for await (const reply of createInterface({ input: socket })) {
    assert.match(reply, /^[23]/);
    if (lines.length === 0) break;
    socket.write(`${lines.shift()}\r\n`);
  }
  socket.destroy();
}

async function confirmErasures(page) {
  const press = (name, within = page) => within.getByRole("button", { name, exact: true }).click();
  const period = async () => (await api("GET", "/archive/rules")).retention[0].days;
  let release;
  const released = new Promise((resolve) => (release = resolve));
  await page.route("**/release/preview", (route) => released.then(() => route.fallback()));
  await press("Release hold");
  const hold = page.getByRole("dialog", { name: /^Release hold/ });
  await hold.getByRole("status", { name: "Loading" }).waitFor();
  await expect(hold.getByRole("button", { name: "Release hold" })).toBeDisabled();
  release();
  await expect(hold).toContainText("Nothing would be deleted now.");
  await expect(hold.getByRole("button", { name: "Release hold" })).toBeEnabled();
  await press("Cancel", hold);

  // No message is old enough to expire, so the count is replaced.
  await page.route("**/archive/rules/preview", async (route) => {
    await route.fulfill({ json: { ...(await (await route.fetch()).json()), archived_messages: 3 } });
  });
  await page.getByRole("table", { name: "Retention rules" }).getByRole("row", { name: "2190 days" }).getByRole("button").click();
  const editor = page.getByRole("dialog", { name: "Retention rule", exact: true });
  const question = page.getByRole("dialog", { name: "Delete data permanently?" });
  await editor.getByRole("textbox", { name: "Retention period (days)" }).fill("30");
  await press("Save", editor);
  await expect(question).toContainText("3 archived messages will be permanently deleted.");
  await press("Cancel", question);
  await question.waitFor({ state: "detached" });
  assert.equal(await period(), 2190);
  await press("Save", editor);
  await press("Save and delete", question);
  await editor.waitFor({ state: "detached" });
  assert.equal(await period(), 30);
}

scenario("mail is archived, held, checked, and found by the one who may", async () => {
  const admin = await openConsole(browser);
  let { page } = admin;
  await go(page, "Rules and legal holds");
  await page.getByText("Nothing is archived.").waitFor();
  const fill = async (button, fields) => {
    await page.getByRole("button", { name: button }).click();
    const dialog = page.getByRole("dialog");
    for (const [label, value] of Object.entries(fields)) await dialog.getByRole("textbox", { name: label }).fill(value);
    await dialog.getByRole("button", { name: "Save" }).click();
    await dialog.waitFor({ state: "detached" });
  };
  await fill("Add an archiving rule", {});
  await fill("Add a retention rule", { "Retention period (days)": "2190" });
  await fill("Add a legal hold", { Address: "anna@example.test", Reason: "case 17" });
  await fill("Grant access", { "Name or address": "chen" });
  for (const text of ["Incoming, Outgoing, Internal, Relayed", "2190 days", "Archive and mailbox", "chen@example.test"]) await page.getByRole("cell", { name: text }).waitFor();
  await expect(page.getByRole("link", { name: "Archive search" })).toHaveCount(0);
  await shot(page, "archive-rules");
  await confirmErasures(page);
  await deliver("info1@example.test", "From: sender@remote.example\r\nSubject: <b>Offer</b>\r\n\r\nA centrifugal pump.");
  await deliver("bob@example.test", "From: sender@remote.example\r\nSubject: Lunch\r\n\r\nAt noon?");
  await go(page, "Volumes");
  await page.getByRole("button", { name: "Verify all" }).click();
  await page.getByText("Messages verified: 2").waitFor();
  await shot(page, "archive-volumes");

  const chen = await open(browser, URL, DESK);
  ({ page } = chen);
  await signOn(page, URL, "chen", PASSWORD);
  await go(page, "Archive search");
  await page.getByLabel("Keywords").fill("pump");
  await page.keyboard.press("Enter");
  await page.getByText("Results: 1").waitFor();
  await shot(page, "archive-search");
  const exported = await page.request.get(URL + await page.getByRole("link", { name: "Export all results" }).getAttribute("href"));
  assert.equal(exported.headers()["content-type"], "application/zip");
  await page.getByRole("button", { name: "<b>Offer</b>" }).click();
  await page.getByText("A centrifugal pump.").waitFor();
  await page.getByText("info1@example.test → anna@example.test, bob@example.test").waitFor();
  await shot(page, "archive-message");
  await page.keyboard.press("Escape");
  await page.setViewportSize(PHONE);
  await page.getByRole("table").waitFor({ state: "detached" });
  await assertFits(page);
  await finish(chen);

  await go(admin.page, "Audit log");
  await admin.page.getByText('searched the archive for words "pump"').waitFor();
});
