// The console reports what happened, and loses neither input nor results to a stray key or click.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before } from "node:test";

import { launch } from "./browser.js";
import { api, openConsole } from "./console.js";
import { newUsers } from "./new-users.js";
import { defer, expect, scenario } from "./scenario.js";
import { deliver } from "./smtp.js";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

const clickBeside = (page) => page.mouse.click(5, 400);

/** Performs an action that must cause a question of the browser, and answers it. */
async function answer(page, action, how) {
  await Promise.all([page.waitForEvent("dialog").then((question) => question[how]()), action()]);
}

scenario("tracking shows local mail as delivered", async () => {
  await newUsers("lena");
  await deliver("lena@example.test", 1, { subject: "Minutes" });
  const recipients = async () => (await api("GET", "/messages?text=minutes&what=delivered")).items.flatMap((event) => event.to);
  await expect.poll(recipients).toContain("lena@example.test");
  const { page } = await openConsole(browser, { path: "/messages", title: "Message tracking" });
  await expect(page.getByRole("row", { name: /Minutes/ }).getByRole("cell").last()).toHaveText("delivered");
});

scenario("a filled form is discarded only after a question, and an empty one without", async () => {
  const { page } = await openConsole(browser, { path: "/access", title: "Access rules" });
  const dialog = page.getByRole("dialog");
  const name = dialog.getByRole("textbox", { name: "Name" });
  await page.getByRole("button", { name: "Add a rule" }).click();
  await name.press("Escape");
  await expect(dialog).toHaveCount(0);

  await page.getByRole("button", { name: "Add a rule" }).click();
  await name.fill("office");
  await clickBeside(page);
  await answer(page, () => name.press("Escape"), "dismiss");
  await answer(page, () => dialog.getByRole("button", { name: "Close", exact: true }).click(), "dismiss");
  await expect(name).toHaveValue("office");
  await answer(page, () => name.press("Escape"), "accept");
  await expect(dialog).toHaveCount(0);
});

scenario("a result that is shown once stays until it is closed", async () => {
  const { page } = await openConsole(browser, { path: "/cluster", title: "Cluster" });
  await page.getByRole("button", { name: "Invite a node" }).click();
  const dialog = page.getByRole("dialog", { name: "Invite a node" });
  await dialog.getByRole("button", { name: "Create invitation" }).click();
  await dialog.getByLabel("Code", { exact: true }).waitFor();
  await page.keyboard.press("Escape");
  await clickBeside(page);
  await dialog.getByRole("button", { name: "Close" }).last().click();
  await expect(dialog).toHaveCount(0);
});

scenario("a deletion asks first, and Cancel keeps the object", async () => {
  const policies = async () => JSON.stringify(await api("GET", "/tls-policies"));
  await api("PUT", "/tls-policies/partner.test", { level: "encrypt" });
  const { page } = await openConsole(browser, { path: "/tls-policies", title: "Required TLS" });
  await page.getByRole("button", { name: "partner.test", exact: true }).click();
  const remove = page.getByRole("dialog", { name: "partner.test" }).getByRole("button", { name: "Remove" });
  const question = page.getByRole("dialog", { name: "Remove", exact: true });
  await remove.click();
  await question.getByRole("button", { name: "Cancel" }).click();
  await expect(question).toHaveCount(0);
  assert.match(await policies(), /partner\.test/);
  await remove.click();
  await question.getByRole("button", { name: "Remove" }).click();
  await expect.poll(policies).not.toMatch(/partner\.test/);
});

scenario("a reversed range of dates is named", async () => {
  const { page } = await openConsole(browser, { path: "/audit", title: "Audit log" });
  const error = page.getByText("The end date is before the start date.");
  await page.getByLabel("Start date").fill("2020-02-01");
  await page.getByLabel("End date").fill("2020-01-31");
  await expect(error).toBeVisible();
  await page.getByLabel("End date").fill("2020-02-01");
  await expect(error).toHaveCount(0);
});

scenario("a legal hold names a mistyped local address and an existing hold", async () => {
  await newUsers("mara");
  await api("POST", "/archive/holds", { address: "mara@example.test", reason: "Case" });
  const { page } = await openConsole(browser, { path: "/archive-rules", title: "Rules and legal holds" });
  await page.getByRole("button", { name: "Add a legal hold" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("textbox", { name: "Address" }).fill("marra@example.test");
  await dialog.getByText("No mailbox has this address.").waitFor();
  await dialog.getByRole("textbox", { name: "Address" }).fill("mara@example.test");
  await dialog.getByText("This address already has a legal hold.").waitFor();
  await expect(dialog.getByText("No mailbox has this address.")).toHaveCount(0);
});

scenario("a corrected file is read again when it is chosen again", async () => {
  const folder = mkdtempSync(join(tmpdir(), "posthouse-import-"));
  defer(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "users.csv");
  const { page } = await openConsole(browser, { path: "/import", title: "Import users" });
  for (const name of ["Karri", "Kari"]) {
    writeFileSync(file, `First Name,Last Name,Email\n${name},Nord,kari@example.test\n`);
    await page.getByLabel("User import file").setInputFiles(file);
    await page.getByRole("row", { name: `${name} Nord` }).waitFor();
    await expect(page.getByLabel("User import file")).toHaveValue("");
  }
});
