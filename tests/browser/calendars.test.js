// Calendars, contacts and what people share, against a node that runs. Needs the user admin with POSTHOUSE_PASSWORD.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertFits, finish, go, launch, need, open, PHONE, shot, signOn } from "./browser.js";
import { newUsers } from "./new-users.js";
import { reader } from "./reading.js";
import { expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
const PASSWORD = need("POSTHOUSE_PASSWORD");

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

async function account(name, viewport) {
  const tab = await open(browser, URL, viewport);
  await signOn(tab.page, URL, name, PASSWORD);
  await tab.page.getByRole("heading", { name: "Dashboard", level: 1 }).waitFor();
  await tab.page.goto(`${URL}/account`);
  await tab.page.getByRole("heading", { name: "Calendars and contacts" }).waitFor();
  return tab;
}

const FILE = ["BEGIN:VCALENDAR", "VERSION:2.0", "BEGIN:VEVENT", "UID:1", "DTSTART:20260601T100000Z", "SUMMARY:Picnic", "DESCRIPTION:Lakeside", "END:VEVENT",
  "BEGIN:VTODO", "UID:2", "SUMMARY:Buy bread", "END:VTODO", "END:VCALENDAR", ""].join("\r\n");

scenario("a calendar is made, filled from a file, shared with a colleague, and exported", async () => {
  await newUsers("anna", "bob");
  const tab = await account("anna");
  const { page } = tab;
  await page.getByRole("button", { name: "Add", exact: true }).click();
  const adding = page.getByRole("dialog", { name: "Add a calendar or an address book" });
  await adding.getByLabel("Name").fill("Outings");
  await adding.getByRole("button", { name: "Add", exact: true }).click();
  await page.getByRole("button", { name: "Outings" }).click();
  const dialog = page.getByRole("dialog", { name: "Outings" });
  await expect.poll(() => dialog.getByLabel("URL for clients").innerText()).toMatch(/^https:\/\/.*\/dav\/cal\/.*\/$/);

  await dialog.locator("input[type=file]").setInputFiles({ name: "old.ics", mimeType: "text/calendar", buffer: Buffer.from(FILE) });
  await dialog.getByText("1 new, 0 updated, 0 unchanged, 1 rejected").waitFor();
  await dialog.getByText(/^Buy bread: /).waitFor();

  await dialog.getByLabel("Share with").fill("nobody@nowhere.test");
  await dialog.getByRole("button", { name: "Share", exact: true }).click();
  await dialog.getByRole("alert").waitFor();
  await dialog.getByLabel("Share with").fill("bob");
  await dialog.getByRole("button", { name: "Share", exact: true }).click();
  await dialog.getByRole("listitem").filter({ hasText: "bob" }).waitFor();
  await shot(page, "account-calendar");

  await dialog.getByRole("button", { name: "Publish" }).click();
  await expect(dialog.getByLabel("Published at")).toContainText("/dav/published/");
  const published = await dialog.getByLabel("Published at").innerText();
  const read = () => page.evaluate(async (path) => (await fetch(path, { cache: "no-store" })).text(), published.replace(/^https:\/\/[^/]*/, ""));
  await expect.poll(read).toMatch(/DTSTART:20260601T100000Z/);
  assert.doesNotMatch(await read(), /Picnic/);
  await dialog.getByLabel("Free/busy only").click();
  await expect.poll(read).toMatch(/Picnic/);
  assert.doesNotMatch(await read(), /Lakeside/);
  await dialog.getByLabel("Include descriptions").click();
  await expect.poll(read).toMatch(/Lakeside/);
  await dialog.getByRole("button", { name: "Stop publishing" }).click();
  await page.getByRole("dialog", { name: "Stop publishing", exact: true }).getByRole("button", { name: "Stop publishing" }).click();
  await dialog.getByRole("button", { name: "Publish" }).waitFor();

  const download = page.waitForEvent("download");
  await dialog.getByRole("link", { name: "Export" }).click();
  assert.equal((await download).suggestedFilename(), "calendar.ics");
  await dialog.getByRole("button", { name: "Cancel" }).click();
  const profile = page.waitForEvent("download");
  await page.getByRole("link", { name: "Set up Mac" }).click();
  assert.equal((await profile).suggestedFilename(), "posthouse.mobileconfig");
  await shot(page, "account-calendars");
  await page.getByRole("button", { name: "QR code" }).click();
  await page.getByRole("img", { name: /QR code with the address/ }).waitFor();
});

scenario("a colleague sees a calendar on a telephone until it is no longer shared", async () => {
  await newUsers("anna", "bob");
  const anna = await reader(browser, "anna", { viewport: PHONE });
  const post = (path, data) => anna.context.request.post(`${URL}/api/v1/session${path}`, { data, headers: { "x-posthouse-request": "1" }, failOnStatusCode: true });
  const { id } = await (await post("/calendars", { name: "Outings", kind: "calendar" })).json();
  await post(`/folders/${id}/shares`, { who: "bob", access: "read" });
  const bob = await account("bob", PHONE);
  await bob.page.getByRole("button", { name: "Outings" }).click();
  await bob.page.getByLabel("URL for clients").getByText("/shared-").waitFor();
  await assertFits(bob.page);
  await shot(bob.page, "account-calendar-of-others");
  await anna.page.goto(`${URL}/account`);
  await anna.page.getByRole("button", { name: "Outings" }).click();
  await anna.page.getByRole("button", { name: /^Stop sharing with/ }).click();
  await anna.page.getByRole("dialog", { name: /^Stop sharing with/ }).getByRole("button", { name: "Stop" }).click();
  await anna.page.getByText("No one.").waitFor();
  await assertFits(anna.page);
  await shot(anna.page, "account-calendar-telephone");
  await finish(anna);
  await bob.page.reload();
  await bob.page.getByRole("heading", { name: "Calendars and contacts" }).waitFor();
  await bob.page.getByRole("list", { name: "Your calendars and address books" }).waitFor();
  await expect(bob.page.getByText("Outings")).toHaveCount(0);
});

scenario("a folder of mail is shared and a deputy named, on a telephone", async () => {
  await newUsers("anna", "bob");
  const tab = await account("anna", PHONE);
  const { page } = tab;
  await page.getByRole("link", { name: "Sharing and delegates" }).click();
  await page.getByRole("button", { name: "Add delegate" }).click();
  await page.getByLabel("New delegate").fill("bob");
  await page.keyboard.press("Enter");
  await page.getByRole("list", { name: "Delegates" }).getByText("Bob Example").waitFor();
  await page.getByRole("button", { name: "INBOX" }).click();
  const dialog = page.getByRole("dialog", { name: "INBOX" });
  await dialog.getByLabel("Share with").fill("bob");
  await page.keyboard.press("Enter");
  await dialog.getByRole("listitem").filter({ hasText: "bob" }).waitFor();
  await assertFits(page);
  await shot(page, "sharing-telephone");
});

scenario("an administrator makes a shared mailbox and public folders, which a user then has", async () => {
  await newUsers("anna", "bob");
  const tab = await account("admin");
  const { page } = tab;
  const dialog = page.getByRole("dialog");
  await go(page, "Shared mailboxes");
  await page.getByRole("button", { name: "Add a shared mailbox" }).click();
  await dialog.getByLabel(/^Name/).fill("info");
  await dialog.getByLabel("Add a member").fill("anna");
  await page.getByRole("option", { name: "anna" }).click();
  await dialog.getByRole("button", { name: "Save" }).click();
  await page.getByRole("button", { name: "info", exact: true }).click();
  await page.getByLabel("New member").fill("bob");
  await page.getByRole("button", { name: "Add member" }).click();
  await page.getByRole("list", { name: "Members" }).getByRole("listitem").nth(1).waitFor();
  await shot(page, "shared-mailbox");
  await page.getByRole("button", { name: "Delete shared mailbox" }).click();
  await expect(dialog).toContainText("The members will lose access to the mailbox.");
  await dialog.getByRole("button", { name: "Cancel" }).click();
  await expect(dialog).toBeHidden();

  await go(page, "Public folders");
  await page.getByRole("button", { name: "Enable public folders" }).click();
  for (const [button, name, save] of [["Add a folder", "News", "Save"], ["Add", "Holidays", "Add"]]) {
    await page.getByRole("button", { name: button, exact: true }).click();
    await dialog.getByLabel(/^Name/).fill(name);
    await dialog.getByRole("button", { name: save, exact: true }).click();
    await page.getByRole("row", { name: new RegExp(`^${name}.*Everybody in`) }).waitFor();
  }
  await shot(page, "public-folders");
  await finish(tab);
  const bob = await account("bob");
  await bob.page.getByRole("checkbox", { name: /^Show Holidays of Public folders/, checked: true }).waitFor();
});
