// Mail from and to the Internet: what administrators look up and decide, and the users' own rules.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { assertFits, DESK, finish, go, launch, loaded, need, open, PHONE, shot, signOn } from "./browser.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
const NAME = process.env.POSTHOUSE_ADMIN ?? "admin";
const PASSWORD = need("POSTHOUSE_PASSWORD");

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

async function administrator(viewport = DESK) {
  const tab = await open(browser, URL, viewport);
  await signOn(tab.page, URL, NAME, PASSWORD);
  await tab.page.getByRole("heading", { name: "Dashboard", level: 1 }).waitFor();
  return tab;
}

test("the pages about mail show what there is, on a desk and on a phone", async () => {
  const pages = { records: "DNS records", messages: "Message tracking", filter: "Spam and antivirus", sending: "Outbound mail", figures: "Statistics", networks: "Networks and schedules", log: "Log" };
  const tab = await administrator();
  for (const [name, title] of Object.entries(pages)) {
    await go(tab.page, title);
    await shot(tab.page, `mail-${name}`);
  }
  await tab.page.setViewportSize(PHONE);
  for (const [path, title] of Object.entries(pages)) {
    await tab.page.goto(`${URL}/${path}`);
    await tab.page.getByRole("heading", { name: title, level: 1 }).waitFor();
    await loaded(tab.page);
    await assertFits(tab.page);
  }
  await finish(tab);
});

test("a missing DNS record is shown with what to enter", async () => {
  const tab = await administrator();
  await go(tab.page, "DNS records");
  await tab.page.getByRole("button", { name: /^DMARC: TXT _dmarc\./ }).click();
  const dialog = tab.page.getByRole("dialog");
  await dialog.getByText("v=DMARC1; p=none").waitFor();
  await shot(tab.page, "mail-record");
  await finish(tab);
});

test("an administrator decides about senders and writes a rule", async () => {
  const tab = await administrator();
  await go(tab.page, "Spam and antivirus");
  await tab.page.getByLabel("Blocked senders").fill("spam.example\nnot a domain");
  await tab.page.getByRole("button", { name: "Save", exact: true }).click();
  await tab.page.getByRole("alert").getByText("not a domain").waitFor();
  // Leaving the page with unsaved input needs a confirmation.
  const declined = tab.page.waitForEvent("dialog").then((question) => question.dismiss());
  await tab.page.getByRole("link", { name: "Queue", exact: true }).click();
  await declined;
  assert.equal(await tab.page.getByLabel("Blocked senders").inputValue(), "spam.example\nnot a domain");
  await tab.page.getByLabel("Blocked senders").fill("spam.example");
  await tab.page.getByRole("button", { name: "Save", exact: true }).click();
  await tab.page.getByText("Saved", { exact: true }).waitFor();
  await tab.page.getByRole("button", { name: "Add a rule" }).click();
  const dialog = tab.page.getByRole("dialog");
  await dialog.getByRole("textbox", { name: "Name" }).fill("<b>Offers</b>");
  await dialog.getByLabel("Value").fill("great offer");
  await shot(tab.page, "mail-rule");
  await dialog.getByRole("button", { name: "Save", exact: true }).click();
  await tab.page.getByRole("button", { name: "<b>Offers</b>" }).click();
  await tab.page.getByRole("dialog").getByRole("button", { name: "Delete rule", exact: true }).click();
  await tab.page.getByText("There are no rules").waitFor();
  await tab.page.getByLabel("Blocked senders").fill("");
  await tab.page.getByRole("button", { name: "Save", exact: true }).click();
  await tab.page.getByText("Saved", { exact: true }).waitFor();
  await finish(tab);
});

test("a user is out of office and sorts the mail", async () => {
  const tab = await administrator();
  await tab.page.goto(`${URL}/sorting`);
  await tab.page.getByRole("heading", { name: "Mail rules", level: 1 }).waitFor();
  await tab.page.getByRole("switch", { name: "Send automatic replies" }).check({ force: true });
  await tab.page.getByLabel("Reply text", { exact: false }).and(tab.page.locator("textarea")).first().fill("I am away until Monday.");
  await shot(tab.page, "mail-away");
  await tab.page.getByRole("button", { name: "Save", exact: true }).first().click();
  await loaded(tab.page);
  await tab.page.getByRole("button", { name: "Add a rule" }).click();
  const dialog = tab.page.getByRole("dialog");
  await dialog.getByRole("textbox", { name: "Name" }).fill("Bills");
  await dialog.getByLabel("Value").fill("billing@shop.example");
  await dialog.getByLabel("Folder", { exact: true }).selectOption("New folder…");
  await dialog.getByLabel("Name of the new folder").fill("Bills");
  await dialog.getByRole("button", { name: "Save", exact: true }).click();
  await tab.page.getByRole("button", { name: "Bills", exact: true }).waitFor();
  await shot(tab.page, "mail-sorting");
  await tab.page.reload();
  await loaded(tab.page);
  assert.equal(await tab.page.getByRole("switch", { name: "Send automatic replies" }).isChecked(), true);
  await tab.page.getByRole("button", { name: "Bills", exact: true }).click();
  await tab.page.getByRole("dialog").getByRole("button", { name: "Remove", exact: true }).click();
  await tab.page.getByText("There are no rules").waitFor();
  await tab.page.getByRole("switch", { name: "Send automatic replies" }).uncheck({ force: true });
  await tab.page.getByRole("button", { name: "Save", exact: true }).first().click();
  await tab.page.setViewportSize(PHONE);
  await assertFits(tab.page);
  await finish(tab);
});
