// Access rules, templates, users from a table, and the causes of failed sign-ons, against a node that runs.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before } from "node:test";

import { assertFits, finish, go, launch, loaded, need, open, PHONE, shot, signOn } from "./browser.js";
import { api, openConsole } from "./console.js";
import { expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

const administrator = (path, title, viewport) => openConsole(browser, { path, title, viewport });

async function chooseGroup(page, dialog, label, name) {
  await dialog.getByRole("combobox", { name: label }).fill(name);
  await page.getByRole("option", { name, exact: true }).click();
  await page.keyboard.press("Escape");
}

scenario("an access rule for a group is made, changed and removed; one that locks its maker out is refused", async () => {
  const { page } = await administrator("/access", "Access rules");
  const dialog = page.getByRole("dialog").first();
  await page.getByText("There are no rules").waitFor();
  await page.getByRole("button", { name: "Add a rule" }).click();
  await dialog.getByRole("textbox", { name: "Name" }).fill("office");
  await dialog.getByLabel("Allowed networks").fill("10.0.0.0/8");
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.getByRole("alert").waitFor();
  await expect(dialog.getByRole("alert")).toHaveText(/could lock you out/, { useInnerText: true });
  await dialog.getByRole("checkbox", { name: "Web and API" }).uncheck();
  await chooseGroup(page, dialog, "Applies to group", "team");
  await shot(page, "access-rule");
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.waitFor({ state: "hidden" });
  const row = page.getByRole("row", { name: /office/ });
  await row.getByText("team").waitFor();
  await row.getByText("10.0.0.0/8").waitFor();
  await shot(page, "access-rules");

  await row.getByRole("button", { name: "office" }).click();
  await dialog.getByText("team").waitFor();
  await dialog.getByRole("switch", { name: "Enabled" }).click();
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.waitFor({ state: "hidden" });
  await row.getByText("disabled", { exact: true }).waitFor();
  await row.getByRole("button", { name: "office" }).click();
  await dialog.getByRole("button", { name: "Delete rule", exact: true }).click();
  await page.getByRole("dialog", { name: "Delete rule office?" }).getByRole("button", { name: "Delete rule" }).click();
  await page.getByText("There are no rules").waitFor();
});

const TABLE = `Name;FullName;Groups;Password;Shoe size
dora;Dora Dee;team;a good Passphrase 26;38
emil;Emil Zoë;;;42
emil;Emil Again;;;42
fritz;Fritz Fox;nowhere;;40
anna;Anna Once More;;;39
`;

scenario("users are made from a table with a template, after a look, and their new passwords are saved once", async () => {
  const { page } = await administrator("/templates", "Templates");
  await page.getByRole("button", { name: "Add a template" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("textbox", { name: "Name" }).fill("staff");
  await dialog.getByLabel("Additional addresses").fill("{nothing}");
  await dialog.getByLabel("Mailbox quota (MB)").fill("500");
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.getByRole("alert").waitFor();
  await dialog.getByLabel("Additional addresses").fill("{name}.staff");
  await chooseGroup(page, dialog, "Groups", "team");
  await shot(page, "template");
  await dialog.getByRole("button", { name: "Save" }).click();
  await page.getByRole("row", { name: /staff/ }).getByText("team").waitFor();
  await shot(page, "templates");

  await page.goto(`${URL}/users`);
  await page.getByRole("link", { name: "Import" }).click();
  await page.getByRole("heading", { name: "Import users", level: 1 }).waitFor();
  await shot(page, "import-begin");
  await page.getByLabel("User import file").setInputFiles({ name: "staff.csv", mimeType: "text/csv", buffer: Buffer.from(TABLE, "latin1") });
  await page.getByText("Shoe size").waitFor();
  const guess = page.getByRole("alert").filter({ hasText: "The character encoding was guessed" });
  await guess.getByText("Emil Zoë").waitFor();
  for (const [encoding, name] of [["Mac, Western Europe", "Emil ZoÎ"], ["Windows, Western Europe", "Emil Zoë"]]) {
    await page.getByRole("combobox", { name: "Character encoding" }).click();
    await page.getByRole("option", { name: encoding }).click();
    await page.getByRole("row", { name }).waitFor();
    assert.equal(await guess.count(), 0);
  }
  await page.getByRole("combobox", { name: "Template" }).click();
  await page.getByRole("option", { name: "staff" }).click();
  const line = (text) => page.getByRole("row", { name: text });
  await line("Emil Zoë").getByText("new", { exact: true }).waitFor();
  await line("Emil Again").getByText(/twice/).waitFor();
  await line("Fritz Fox").getByText(/no local group nowhere/).waitFor();
  await line("Anna Once More").getByText("already present", { exact: true }).waitFor();
  await shot(page, "import-look");
  await page.getByRole("button", { name: "Create 2 users" }).click();
  await page.getByText("2 users were created").waitFor();
  await page.getByText("2 of 2 lines processed").waitFor();
  await shot(page, "import-done");
  const saving = page.waitForEvent("download");
  await page.getByRole("button", { name: "Download names and passwords (1)" }).click();
  const saved = readFileSync(await (await saving).path(), "utf8");
  const [, password] = /^Name;Password\nemil;([A-Za-z0-9-]{23})\n$/.exec(saved) ?? [];
  assert.ok(password, saved);
  await go(page, "Users");
  await page.getByRole("button", { name: "Emil Zoë", exact: true }).waitFor();

  const emil = await open(browser, URL);
  await signOn(emil.page, URL, "emil.staff", password);
  await emil.page.getByText("You are signed in as").waitFor();
});

scenario("a failed sign-on leads to its cause in the guide", async () => {
  const stranger = await open(browser, URL);
  await signOn(stranger.page, URL, "nobody-here", "whatever it is 1");
  await stranger.page.getByRole("alert").waitFor();
  await finish(stranger);
  const { page } = await administrator("/failures", "Failed sign-ins");
  assert.equal(await page.getByText("nobody-here").count(), 0);
  await page.getByRole("button", { name: /\(unknown\)/ }).first().click();
  await shot(page, "failure");
  await page.getByRole("link", { name: "unknown-user" }).click();
  await page.getByRole("heading", { name: "Causes of failed sign-ins", level: 1 }).waitFor();
  const cause = page.getByRole("region", { name: "unknown-user" });
  await cause.getByText("No user has this name.").waitFor();
  await page.waitForFunction(() => document.activeElement?.id === "unknown-user");
  await shot(page, "causes");
  await expect.poll(() => page.getByRole("region").count()).toBeGreaterThan(40);
});

scenario("these pages fit a telephone", async () => {
  const [team] = (await api("GET", "/groups?search=team")).items;
  await api("POST", "/templates", { name: "field", addresses: ["{name}.field"], groups: [team.id], quota_bytes: 500 << 20 });
  const { page } = await administrator("/access", "Access rules", PHONE);
  for (const [path, title] of [["/access", "Access rules"], ["/templates", "Templates"], ["/import", "Import users"], ["/causes", "Causes of failed sign-ins"]]) {
    await page.goto(`${URL}${path}`);
    await page.getByRole("heading", { name: title, level: 1 }).waitFor();
    await loaded(page);
    await assertFits(page);
    await shot(page, `phone${path.replace("/", "-")}`);
  }
  await page.goto(`${URL}/import`);
  await page.getByLabel("User import file").setInputFiles({ name: "staff.csv", mimeType: "text/csv", buffer: Buffer.from(TABLE) });
  await page.getByRole("list", { name: "Lines of the import file" }).getByText("Fritz Fox").waitFor();
  await assertFits(page);
  await shot(page, "phone-import-look");
  await page.goto(`${URL}/access`);
  await page.getByRole("button", { name: "Add a rule" }).click();
  await page.getByRole("dialog").getByRole("textbox", { name: "Name" }).waitFor();
  await assertFits(page);
  await shot(page, "phone-access-rule");
});
