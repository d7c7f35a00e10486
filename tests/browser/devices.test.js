// The pages for ActiveSync devices and for the set-up of clients.
// The tests need the user admin with POSTHOUSE_PASSWORD, and POSTHOUSE_URL must be the node's HTTPS port.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { after, before } from "node:test";

import { assertAccessible, assertFits, go, httpClient, launch, need, PHONE, shot } from "./browser.js";
import { api } from "./console.js";
import { newUser } from "./new-users.js";
import { reader } from "./reading.js";
import { defer, scenario } from "./scenario.js";
import { becomes } from "./waiting.js";

const URL = need("POSTHOUSE_URL");
const PASSWORD = need("POSTHOUSE_PASSWORD");
/** A FolderSync request with the sync key 0, in WBXML. */
const FIRST_FOLDER_SYNC = Buffer.from("03016a00000756520330000101", "hex");

let browser, phone, page, dialog;
before(async () => { browser = await launch(); });
after(() => browser?.close());

async function start(name, path, viewport) {
  ({ page } = await reader(browser, name, { viewport }));
  dialog = page.getByRole("dialog", { name: "iPhone", exact: true });
  await page.goto(URL + path);
}

/** Connects as a device of anna, and returns whether the response lists her inbox. */
async function syncFolders(id = "Appl1234", type = "iPhone") {
  const headers = { "Authorization": `Basic ${btoa(`anna:${PASSWORD}`)}`, "MS-ASProtocolVersion": "16.1", "Content-Type": "application/vnd.ms-sync.wbxml" };
  const params = { Cmd: "FolderSync", User: "anna", DeviceId: id, DeviceType: type };
  const response = await phone.post(`${URL}/Microsoft-Server-ActiveSync`, { params, headers, data: FIRST_FOLDER_SYNC });
  return /inbox/i.test(await response.text());
}

/** The devices of a deleted user stay in the list, where the next scenario would find them. */
async function removeDevices(user) {
  const path = `/users/${user}/devices`;
  for (const { id, wipe } of (await api("GET", path)).items) {
    if (wipe) await api("DELETE", `${path}/${id}/wipe`);
    await api("DELETE", `${path}/${id}`);
  }
}

/** Creates the user anna with an iPhone and an Android device. */
async function addDevices() {
  const id = await newUser("anna");
  defer(() => removeDevices(id));
  phone = await httpClient(browser);
  assert.deepEqual([await syncFolders(), await syncFolders("android5678", "Android")], [true, true]);
}

const click = (name, within = page) => within.getByRole("button", { name, exact: true }).click();

async function download(control) {
  const [file] = await Promise.all([control.page().waitForEvent("download"), control.click()]);
  return readFile(await file.path());
}

scenario("an administrator finds and blocks a device, and a full wipe needs its ID", async () => {
  await addDevices();
  await start("admin", "/admin/devices");
  await page.getByRole("row", { name: /^Android anna@example.test .* Allowed/ }).waitFor();
  await shot(page, "devices");
  await page.getByRole("searchbox").fill("appl12");
  await page.getByText("1 entry").waitFor();
  await assertAccessible(page);
  await click("iPhone");
  await click("Block", dialog);
  await dialog.getByText("Blocked", { exact: true }).waitFor();
  assert.equal(await syncFolders(), false);
  await shot(page, "device");

  await click("Wipe entire device");
  await click("Continue");
  const confirmation = page.getByRole("dialog", { name: "Confirm the full wipe" });
  await confirmation.getByLabel("Type the device ID").fill("android5678");
  await click("Erase all data");
  await confirmation.getByText("This is not the ID of the device.").waitFor();
  await shot(page, "device-full-wipe");
  await assertAccessible(page);
  await confirmation.getByLabel("Type the device ID").fill("Appl1234");
  await click("Erase all data");
  await dialog.getByRole("status", { name: "Full wipe" }).waitFor();
  await click("Cancel wipe");
  await click("Allow", dialog);
  await dialog.getByText("Allowed", { exact: true }).waitFor();
  await becomes(syncFolders, true);
});

scenario("the trace on the user's page records the requests of the user's devices", async () => {
  await addDevices();
  await start("admin", "/admin/devices");
  await click("iPhone");
  await dialog.getByRole("link", { name: /protocol trace/ }).click();
  await click("Start trace");
  await page.getByText("The trace is running").waitFor();
  assert.equal(await syncFolders(), true);
  await shot(page, "user-devices");
  await click("Stop trace");
  await page.getByText("No trace is running.").waitFor();
  assert.match(String(await download(page.getByRole("button", { name: "Download trace" }))), /FolderSync/);
});

scenario("the registry file for Outlook contains the free/busy URL that is shown", async () => {
  await start("admin", "/admin/devices");
  await go(page, "Outlook setup");
  await page.getByText("Publish free/busy times").click();
  await click("Save");
  const url = await page.getByText(/^https:.*\/freebusy\//).innerText();
  await shot(page, "outlook-setup");
  await assertAccessible(page);
  assert.ok((await download(page.getByRole("button", { name: "Download registry file" }))).toString("utf16le").includes(url));
  assert.ok((await download(page.getByRole("button", { name: "Download logon script" }))).includes("posthouse-outlook.ps1"));
});

scenario("a user downloads the phone profile, removes one device and wipes the account from another", async () => {
  await addDevices();
  await start("anna", "/settings/account", PHONE);
  assert.match(String(await download(page.getByRole("link", { name: "Set up iPhone or iPad" }))), /com\.apple\.eas\.account/);
  await click("Android", page);
  await click("Remove", page.getByRole("dialog"));
  await click("Remove", page.getByRole("dialog", { name: "Remove Android?" }));
  await page.getByRole("button", { name: "Android" }).waitFor({ state: "detached" });
  await assertFits(page);
  await shot(page, "account-devices-phone");
  await click("iPhone", page);
  await click("Wipe account", page);
  await click("Wipe account", page.getByRole("dialog", { name: "Wipe the account from iPhone?" }));
  await page.getByRole("status", { name: "Account-only wipe" }).waitFor();
  await shot(page, "account-device-phone");
  await assertAccessible(page);
  assert.equal(await syncFolders(), false);
});
