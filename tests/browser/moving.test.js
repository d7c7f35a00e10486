// The page "Moving here", from the source to the last person. The old server is another node.
//
// POSTHOUSE_URL, POSTHOUSE_PASSWORD   a node with the users admin, anna, bob and chen
// POSTHOUSE_OLD_PORT                  IMAP under TLS at 127.0.0.1, with the same users: two messages for anna, one for bob
// POSTHOUSE_OLD_FILES                 a folder with an mbox of chen and one of somebody unknown
import { after, before } from "node:test";

import { assertAccessible, assertFits, DESK, go, launch, need, open, PHONE, shot, signOn } from "./browser.js";
import { expect, scenario } from "./scenario.js";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

scenario("people are found, rehearsed, copied and switched", async () => {
  const [url, password] = [need("POSTHOUSE_URL"), need("POSTHOUSE_PASSWORD")];
  const { page } = await open(browser, url, DESK);
  const dialog = page.getByRole("dialog");
  const press = (name, within = page) => within.getByRole("button", { name, exact: true }).click();
  const save = async (name = "Save") => { await press(name, dialog); await dialog.waitFor({ state: "hidden" }); };
  const row = (name, ...texts) => texts.reduce((found, hasText) => found.filter({ hasText }), page.getByRole("row").filter({ hasText: `${name}@example.test` }));
  const openPerson = (name) => row(name).getByText(`${name}@example.test`).click();
  await signOn(page, `${url}/admin`, "admin", password);
  await go(page, "Migration");

  await press("New migration");
  await dialog.getByLabel("Source type").selectOption("Gmail");
  await expect(dialog.getByRole("textbox", { name: "Server" })).toHaveValue("imap.gmail.com");
  await dialog.getByLabel("Source type").selectOption("Other IMAP server");
  await dialog.getByRole("textbox", { name: "Server" }).fill("127.0.0.1");
  await dialog.getByLabel("Port").fill(need("POSTHOUSE_OLD_PORT"));
  await shot(page, "moving-source");
  await save();

  await press("Add users");
  await dialog.getByRole("textbox", { name: "Users" }).fill(`anna;;${password}\nnobody`);
  await press("Add", dialog);
  await dialog.getByText("Line 2: the line names no user on this server").waitFor();
  await press("Preview", dialog);
  await dialog.getByRole("row").filter({ hasText: "anna@example.test" }).waitFor();
  await dialog.getByRole("textbox", { name: "Users" }).fill(`anna;;${password}\nbob@example.test\tbob\twrong`);
  await save("Add");

  await press("Test connection");
  await page.getByText("Failed for 2 users").waitFor();
  await press("Trust this certificate");
  await row("anna", "2 messages", "Connection tested").waitFor();
  await page.getByText("Failed for bob@example.test").waitFor();
  await openPerson("bob");
  await dialog.getByLabel("Source password").fill(password);
  await save();
  await press("Dry run");
  await page.getByText(/To copy: 3 messages.*less than a minute/).waitFor();
  await row("bob", "Dry run completed").waitFor();
  await press("Copy once");
  await page.getByText("2 of 2 users copied").waitFor();
  await page.getByText("To copy: nothing").waitFor();

  await page.getByRole("switch", { name: "Route mail to the source server" }).click();
  await page.getByText("is delivered to this server until you enter").waitFor();
  await page.getByRole("textbox", { name: "Server" }).fill("127.0.0.1");
  await press("Save");
  await row("bob", "mail is routed there").waitFor();
  await openPerson("anna");
  await dialog.getByRole("row").filter({ hasText: "INBOX" }).filter({ hasText: "2 messages" }).waitFor();
  await shot(page, "moving-person");
  await save("Cut over");
  await row("anna").getByRole("cell", { name: "This server", exact: true }).waitFor();
  await row("bob", "mail is routed there").waitFor();
  await shot(page, "moving");
  await assertAccessible(page);
  await press("Cut over all users of example.test");
  await save("Cut over");
  await row("bob").getByRole("cell", { name: "This server", exact: true }).waitFor();
  await press("Finish");
  await save("Finish");
  await page.getByText("This migration is finished").waitFor();

  await press("New migration");
  await dialog.getByLabel("Source type").selectOption({ index: 7 });
  await dialog.getByLabel("Path").fill(need("POSTHOUSE_OLD_FILES"));
  await dialog.getByLabel("Migration name").fill("Old files");
  await save();
  await press("Add users");
  await dialog.getByRole("row").filter({ hasText: "gone" }).filter({ hasText: "No match (skipped)" }).waitFor();
  await save("Add");
  await press("Copy once");
  await row("chen", "1 message", "Copied").waitFor();
  await page.setViewportSize(PHONE);
  await page.getByRole("table").first().waitFor({ state: "hidden" });
  await assertFits(page);
});
