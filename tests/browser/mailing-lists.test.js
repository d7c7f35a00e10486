// A mailing list in the admin console, and its public subscription page.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, go, launch, need, open, shot, signOn } from "./browser.js";
import { expect, scenario } from "./scenario.js";

const BASE = need("POSTHOUSE_URL").replace(/\/$/, "");

let browser;
before(async () => { browser = await launch(); });
after(() => browser?.close());

scenario("a list is created, gets members and offers a subscription page", async () => {
  const { page } = await open(browser, BASE);
  const button = (name) => page.getByRole("button", { name, exact: true });
  await signOn(page, `${BASE}/admin`, "admin", need("POSTHOUSE_PASSWORD"));
  await page.getByRole("heading", { name: "Dashboard", level: 1 }).waitFor();
  const dialog = page.getByRole("dialog");
  await go(page, "Mailing lists");
  await button("Add a mailing list").click();
  await dialog.getByRole("textbox", { name: "Name", exact: true }).fill("news");
  await dialog.getByLabel("Subscription", { exact: true }).selectOption("open");
  await shot(page, "mailing-list-options");
  await button("Save").click();

  await button("Members").click();
  await dialog.getByLabel("Other addresses").fill("anna@example.test");
  await button("Add these addresses").click();
  await dialog.getByRole("cell", { name: "anna@example.test" }).waitFor();
  const table = Buffer.from("kim@far.test;<b>Kim</b>;suspended\nleft@far.test;abgemeldet\nnobody\n");
  await dialog.locator("input[type=file]").setInputFiles({ name: "members.csv", mimeType: "text/csv", buffer: table });
  const preview = page.getByRole("dialog", { name: "Import members (CSV)" });
  await expect(preview.getByText("Skipped: opted out")).toBeVisible();
  await expect(preview.getByText("there is no valid address")).toBeVisible();
  await shot(page, "mailing-list-import");
  await button("Import").click();
  await preview.waitFor({ state: "detached" });
  await expect(dialog.getByText("left@far.test")).toHaveCount(0);
  await dialog.getByRole("cell", { name: "<b>Kim</b>" }).waitFor();
  await assertAccessible(page);
  await shot(page, "mailing-list-members");
  await expect(dialog.getByText("Suspended after bounces")).toBeVisible();
  await button("Resume").click();
  await dialog.getByText("Suspended after bounces").waitFor({ state: "detached" });

  await page.goto(`${BASE}/list-link#news@example.test`);
  await page.getByLabel("Your email address").fill("bob@example.test");
  const [response] = await Promise.all([page.waitForResponse(/list-link\/request$/), button("Subscribe").click()]);
  assert.equal(response.status(), 204);
  await page.getByText("you will receive a message").waitFor();
  await assertAccessible(page);
  await shot(page, "mailing-list-subscription");
});
