// Mail from and to the Internet: what administrators look up and decide, and the users' own rules.
import { after, before } from "node:test";

import { assertFits, go, launch, loaded, need, PHONE, shot } from "./browser.js";
import { api, openConsole, signedIn } from "./console.js";
import { expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
const NAME = process.env.POSTHOUSE_ADMIN ?? "admin";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

scenario("the pages about mail show what there is, on a desk and on a phone", async () => {
  const pages = { records: "DNS records", messages: "Message tracking", filter: "Spam and antivirus", sending: "Outbound mail", figures: "Statistics", networks: "Networks and schedules", log: "Log" };
  const tab = await openConsole(browser);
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
});

scenario("a missing DNS record is shown with what to enter", async () => {
  const tab = await openConsole(browser);
  await go(tab.page, "DNS records");
  await tab.page.getByRole("button", { name: /^DMARC: TXT _dmarc\./ }).click();
  const dialog = tab.page.getByRole("dialog");
  await dialog.getByText("v=DMARC1; p=none").waitFor();
  await shot(tab.page, "mail-record");
});

scenario("an administrator decides about senders and writes a rule", async () => {
  const tab = await openConsole(browser);
  await go(tab.page, "Allow and block lists");
  await tab.page.getByLabel("Blocked senders").fill("spam.example\nnot a domain");
  await tab.page.getByRole("button", { name: "Save", exact: true }).click();
  await tab.page.getByRole("alert").getByText("not a domain").waitFor();
  // Leaving the page with unsaved input needs a confirmation.
  const declined = tab.page.waitForEvent("dialog").then((question) => question.dismiss());
  await tab.page.getByRole("link", { name: "Queue", exact: true }).click();
  await declined;
  await expect(tab.page.getByLabel("Blocked senders")).toHaveValue("spam.example\nnot a domain");
  await tab.page.getByLabel("Blocked senders").fill("spam.example");
  await tab.page.getByRole("button", { name: "Save", exact: true }).click();
  await tab.page.getByText("Saved", { exact: true }).waitFor();
  await go(tab.page, "Mail flow rules");
  await tab.page.getByRole("button", { name: "Add a rule" }).click();
  const dialog = tab.page.getByRole("dialog");
  await dialog.getByRole("textbox", { name: "Name" }).fill("<b>Offers</b>");
  await dialog.getByLabel("Value").fill("great offer");
  await shot(tab.page, "mail-rule");
  await dialog.getByRole("button", { name: "Save", exact: true }).click();
  await tab.page.getByRole("button", { name: "<b>Offers</b>" }).click();
  await tab.page.getByRole("dialog").getByRole("button", { name: "Delete rule", exact: true }).click();
  await tab.page.getByRole("dialog", { name: "Delete rule", exact: true }).getByRole("button", { name: "Delete rule" }).click();
  await tab.page.getByText("There are no rules").waitFor();
  await go(tab.page, "Allow and block lists");
  await tab.page.getByLabel("Blocked senders").fill("");
  await tab.page.getByRole("button", { name: "Save", exact: true }).click();
  await tab.page.getByText("Saved", { exact: true }).waitFor();
});

scenario("a user is out of office and sorts the mail", async () => {
  const tab = await signedIn(browser);
  const [{ id }] = (await api("GET", `/users?search=${NAME}`)).items;
  const isAway = async () => (await api("GET", `/users/${id}/rules`)).rules?.away?.enabled;
  await tab.page.goto(`${URL}/sorting`);
  await tab.page.getByRole("heading", { name: "Mail rules", level: 1 }).waitFor();
  await tab.page.getByRole("switch", { name: "Send automatic replies" }).check({ force: true });
  await tab.page.getByLabel("Reply text", { exact: false }).and(tab.page.locator("textarea")).first().fill("I am away until Monday.");
  await shot(tab.page, "mail-away");
  await tab.page.getByRole("button", { name: "Save", exact: true }).click();
  await tab.page.getByText("All changes have been saved.").waitFor();
  await expect.poll(isAway).toBe(true);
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
  await expect(tab.page.getByRole("switch", { name: "Send automatic replies" })).toBeChecked();
  await tab.page.getByRole("button", { name: "Bills", exact: true }).click();
  await tab.page.getByRole("dialog").getByRole("button", { name: "Remove", exact: true }).click();
  await tab.page.getByRole("dialog", { name: "Remove", exact: true }).getByRole("button", { name: "Remove" }).click();
  await tab.page.getByText("There are no rules").waitFor();
  await tab.page.getByRole("switch", { name: "Send automatic replies" }).uncheck({ force: true });
  await tab.page.getByRole("button", { name: "Save", exact: true }).click();
  await expect.poll(isAway).toBe(false);
  await tab.page.setViewportSize(PHONE);
  await assertFits(tab.page);
});
