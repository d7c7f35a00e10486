// Rooms of a directory, who looks after them, and users who are taken from a directory once, against a node that runs.
import { after, before } from "node:test";

import { assertFits, DESK, launch, loaded, need, PHONE, shot } from "./browser.js";
import { openConsole } from "./console.js";
import { expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
const ROOM = need("POSTHOUSE_ROOM");
// controller, ca, reader, password
const DIRECTORY = JSON.parse(need("POSTHOUSE_DIRECTORY"));
const TITLE = "Rooms and equipment";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

async function administrator(viewport = DESK) {
  const tab = await openConsole(browser, { path: "/resources", title: TITLE, viewport });
  await loaded(tab.page);
  return tab;
}

scenario("who looks after a room is said on its page, and can be nobody again", async () => {
  const { page } = await administrator();
  const dialog = page.getByRole("dialog");
  const row = page.getByRole("row", { name: new RegExp(`^${ROOM}`) });
  const openRoom = () => row.getByRole("button").click();
  await row.getByText("None", { exact: true }).waitFor();
  await openRoom();
  for (const name of ["anna", "team"]) {
    await dialog.getByLabel("Add a booking delegate").fill(name);
    await page.getByRole("option").first().click();
  }
  await shot(page, "room");
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.waitFor({ state: "hidden" });
  await row.getByText("anna, team").waitFor();
  await shot(page, "rooms");

  await openRoom();
  for (const name of ["anna", "team"]) await dialog.getByRole("button", { name: new RegExp(`^Remove ${name}`, "i") }).click();
  await dialog.getByRole("button", { name: "Save" }).click();
  await row.getByText("None", { exact: true }).waitFor();
});

scenario("a room is made, changed and removed", async () => {
  const { page } = await administrator();
  const dialog = page.getByRole("dialog");
  await page.getByRole("button", { name: "Add a room or equipment" }).click();
  await dialog.getByRole("textbox", { name: "Name", exact: true }).fill("pine");
  await dialog.getByLabel("Capacity").fill("8");
  await dialog.getByLabel("Location").fill("2nd floor");
  await dialog.getByLabel("Add a booking delegate").fill("anna");
  await page.getByRole("option").first().click();
  await shot(page, "room-new");
  await dialog.getByRole("button", { name: "Save" }).click();
  const row = page.getByRole("row", { name: /^pine/ });
  await row.getByText("Room for 8").waitFor();
  await row.getByText(/^pine@/).waitFor();
  await row.getByRole("button").click();
  await dialog.getByRole("combobox", { name: "Type" }).click();
  await page.getByRole("option", { name: "Equipment" }).click();
  await dialog.getByRole("button", { name: "Save" }).click();
  await row.getByText("Equipment").waitFor();
  await row.getByRole("button").click();
  await dialog.getByRole("button", { name: "Delete resource", exact: true }).click();
  await page.getByRole("dialog", { name: "Delete resource pine?" }).getByRole("button", { name: "Delete resource" }).click();
  await row.waitFor({ state: "hidden" });
});

scenario("the users of a directory are taken once, after a look", async () => {
  const { page } = await administrator();
  const dialog = page.getByRole("dialog");
  await page.goto(`${URL}/import`);
  await page.getByRole("button", { name: "From a directory" }).click();
  await dialog.getByLabel("Directory domain").fill("fake.test");
  await dialog.getByLabel("Bind account").fill(DIRECTORY.reader);
  await dialog.getByLabel("Bind password").fill("wrong");
  await dialog.getByLabel("Domain controllers").fill(DIRECTORY.controller);
  await dialog.getByLabel("CA certificate").fill(DIRECTORY.ca);
  await dialog.getByRole("button", { name: "Read directory" }).click();
  await dialog.getByRole("alert").waitFor();
  await shot(page, "import-directory");
  await dialog.getByLabel("Bind password").fill(DIRECTORY.password);
  await dialog.getByRole("button", { name: "Read directory" }).click();
  await page.getByRole("row", { name: /^dora/ }).getByText("new", { exact: true }).waitFor();
  await page.getByRole("switch", { name: /^Generate passwords/ }).click();
  await page.getByRole("button", { name: "Create 1 user" }).click();
  await page.getByText("1 user was created").waitFor();
});

scenario("the page fits a telephone", async () => {
  const { page } = await administrator(PHONE);
  await assertFits(page);
  await shot(page, "phone-rooms");
  await page.getByRole("list", { name: TITLE }).getByRole("button").first().click();
  await page.getByRole("dialog").getByLabel("Add a booking delegate").waitFor();
  await assertFits(page);
  await shot(page, "phone-room");
  await expect(page).toHaveTitle(new RegExp(`^${TITLE}`));
});
