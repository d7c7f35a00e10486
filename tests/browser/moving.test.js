// The page "Moving here", from the source to the last person. The old server is another node.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD   a node with the users admin, anna, bob and chen
// POSTHOUSE_OLD_PORT                  IMAP under TLS at 127.0.0.1, with the same users: two messages for anna, one for bob
// POSTHOUSE_OLD_FILES                 a folder with an mbox of chen and one of somebody unknown
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { assertAccessible, assertFits, DESK, finish, go, launch, need, open, PHONE, shot, signOn } from "./browser.js";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

test("people are found, rehearsed, copied and switched", async () => {
  const [url, password] = [need("POSTHOUSE_URL"), need("POSTHOUSE_PASSWORD")];
  const tab = await open(browser, url, DESK);
  const { page } = tab;
  const dialog = page.getByRole("dialog");
  const press = (name, within = page) => within.getByRole("button", { name, exact: true }).click();
  const save = async (name = "Save") => { await press(name, dialog); await dialog.waitFor({ state: "hidden" }); };
  const row = (name, ...texts) => texts.reduce((found, hasText) => found.filter({ hasText }), page.getByRole("row").filter({ hasText: `${name}@example.test` }));
  const openPerson = (name) => row(name).getByText(`${name}@example.test`).click();
  await signOn(page, `${url}/admin`, "admin", password);
  await go(page, "Migration");

  await press("New move");
  await dialog.getByLabel("Where from").selectOption("Gmail");
  assert.equal(await dialog.getByRole("textbox", { name: "Server" }).inputValue(), "imap.gmail.com");
  await dialog.getByLabel("Where from").selectOption("Another IMAP server");
  await dialog.getByRole("textbox", { name: "Server" }).fill("127.0.0.1");
  await dialog.getByLabel("Port").fill(need("POSTHOUSE_OLD_PORT"));
  await shot(page, "moving-source");
  await save();

  await press("Add people");
  await dialog.getByRole("textbox", { name: "People" }).fill(`anna;;${password}\nnobody`);
  await press("Add", dialog);
  await dialog.getByText("Person 2 of the list is no user here").waitFor();
  await dialog.getByRole("textbox", { name: "People" }).fill(`anna;;${password}\nbob@example.test\tbob\twrong`);
  await save("Add");

  await press("Look");
  await page.getByText("Failed for 2 people").waitFor();
  await press("It is the same: trust it");
  await row("anna", "2 messages", "Looked at").waitFor();
  await page.getByText("Failed for bob@example.test").waitFor();
  await openPerson("bob");
  await dialog.getByLabel("Own password there").fill(password);
  await save();
  await press("Rehearse");
  await page.getByText(/Will come: 3 messages.*less than a minute/).waitFor();
  await row("bob", "Rehearsed").waitFor();
  await press("Copy once");
  await page.getByText("2 of 2 copied").waitFor();
  await page.getByText("Will come: nothing").waitFor();

  await page.getByRole("switch", { name: "Pass mail on to the old server" }).click();
  await page.getByText("is delivered here until you say where").waitFor();
  await page.getByRole("textbox", { name: "Server" }).fill("127.0.0.1");
  await press("Save");
  await row("bob", "mail is passed on").waitFor();
  await openPerson("anna");
  await dialog.getByRole("row").filter({ hasText: "INBOX" }).filter({ hasText: "2 messages" }).waitFor();
  await shot(page, "moving-person");
  await save("Switch to here");
  await row("anna").getByRole("cell", { name: "Here", exact: true }).waitFor();
  await row("bob", "mail is passed on").waitFor();
  await shot(page, "moving");
  await assertAccessible(page);
  await press("Switch all of example.test");
  await save("Switch");
  await row("bob").getByRole("cell", { name: "Here", exact: true }).waitFor();
  await press("Finish");
  await save("Finish");
  await page.getByText("This move is finished").waitFor();

  await press("New move");
  await dialog.getByLabel("Where from").selectOption({ index: 7 });
  await dialog.getByLabel("Path").fill(need("POSTHOUSE_OLD_FILES"));
  await dialog.getByLabel("Name of the move").fill("Old files");
  await save();
  await press("Add people");
  await dialog.getByRole("row").filter({ hasText: "gone" }).filter({ hasText: "None: is left out" }).waitFor();
  await save("Add");
  await press("Copy once");
  await row("chen", "1 message", "Copied").waitFor();
  await page.setViewportSize(PHONE);
  await page.getByRole("table").waitFor({ state: "hidden" });
  await assertFits(page);
  await finish(tab);
});
