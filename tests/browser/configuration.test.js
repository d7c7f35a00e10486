// The page of the configuration file: plans, their application, the history and the pinned file.
import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import { after, before } from "node:test";

import { assertAccessible, assertFits, launch, need, PHONE, shot } from "./browser.js";
import { api, openConsole, resetAfterwards } from "./console.js";
import { defer, expect, scenario, step } from "./scenario.js";

const PAGE = { path: "/configuration", title: "Configuration" };
const SETTING = "smtp.max_recipients";
const limit = (value) => `[settings]\n"${SETTING}" = ${value}\n`;

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

const press = (scope, name) => scope.getByRole("button", { name, exact: true }).last().click();

async function choose(page, button, content) {
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), press(page, button)]);
  await chooser.setFiles({ name: "mail.toml", mimeType: "text/plain", buffer: Buffer.from(content) });
}

scenario("a file is checked, applied and pinned, and a later change is found and undone", async () => {
  resetAfterwards(SETTING);
  defer(() => api("DELETE", "/config/pin"));
  const password = need("POSTHOUSE_PASSWORD");
  const { mail } = await api("POST", "/users", { name: "observer", password, rights: "read_only" });
  const user = mail.replace("observer", "petra");
  const file = `${limit(200)}\n[users."${user}"]\ndisplay_name = "<b>Petra</b>"\npassword = { env = "PETRA" }\n`;
  const { page } = await openConsole(browser, PAGE);
  const dialog = page.getByRole("dialog");
  const pin = page.getByRole("region", { name: "Pinned file" });

  await step("an error has its line and the nearest name", async () => {
    await choose(page, "Choose a configuration file", file.replace("display_name", "display_nam"));
    const row = dialog.getByRole("table", { name: "1 error" }).getByRole("row").last();
    await expect(row.getByRole("cell")).toHaveText([/display_name/u, "5", /display_nam/u]);
    await expect(dialog.getByRole("button", { name: "Apply the plan" })).toHaveCount(0);
    await press(dialog, "Close");
  });

  await step("the plan asks for its secret, and is replaced when it is stale", async () => {
    await choose(page, "Choose a configuration file", file);
    await expect(dialog.getByRole("table", { name: "Additions" })).toContainText("<b>Petra</b>");
    await expect(dialog.getByRole("checkbox", { name: "prune" })).not.toBeChecked();
    await assertAccessible(page);
    await shot(page, "configuration-plan");
    await dialog.getByLabel("env:PETRA").fill(password);
    await press(dialog, "Update the plan");
    await expect(dialog.getByRole("button", { name: "Apply the plan" })).toBeEnabled();
    await api("PUT", `/settings/${SETTING}`, { value: 150 });
    await press(dialog, "Apply the plan");
    await expect(dialog.getByRole("alert")).toContainText(/has changed since.*Nothing was changed/u);
    await expect(dialog.getByRole("table", { name: "Changes" })).toContainText(/150.*200/u);
    await press(dialog, "Apply the plan");
    await dialog.getByText("Changes made: 2 of 2. Additions: 1. Changes: 1. Removals: 0.").waitFor();
    await press(dialog, "Close");
    const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Download the configuration")]);
    assert.ok((await text(await download.createReadStream())).includes(`[users."${user}"]`));
  });

  await step("a change differs from the pinned file", async () => {
    await choose(page, "Pin a file", file);
    await dialog.getByRole("checkbox", { name: "only a part" }).check();
    await press(dialog, "Pin the file");
    await pin.getByText("The configuration matches the pinned file.").waitFor();
    await api("PUT", `/settings/${SETTING}`, { value: 175 });
    await page.reload();
    await expect(pin.getByRole("table", { name: "Changes" })).toContainText(/175.*200/u);
  });

  await step("a read-only administrator can only compare", async () => {
    const reader = (await openConsole(browser, { ...PAGE, name: "observer", viewport: PHONE })).page;
    await reader.getByText("Only full administrators can export it").waitFor();
    await expect(reader.getByRole("region", { name: /^(Pinned file|History)/u })).toHaveCount(0);
    await choose(reader, "Choose a configuration file", file);
    await expect(reader.getByRole("list", { name: "Changes" })).toContainText(/175.*200/u);
    await expect(reader.getByRole("button", { name: /^(Download the configuration|Apply)/u })).toHaveCount(0);
    await assertFits(reader);
  });

  await step("the earlier state is restored, although the response is lost", async () => {
    await page.route(/\/restore$/u, async (route) => {
      await route.fetch({ headers: await route.request().allHeaders() });
      await route.fulfill({ status: 502 });
    });
    await page.reload();
    await pin.getByText("The configuration differs from the pinned file").waitFor();
    const history = page.getByRole("table", { name: "History" });
    await expect(history).toContainText(user);
    await assertAccessible(page);
    await page.getByLabel("Filter by object").fill("settings");
    await expect(history).not.toContainText(user);
    await history.getByRole("row", { name: /200 changes to 175/u }).getByRole("button").click();
    await press(dialog, "Apply the plan");
    await dialog.getByText("Changes in effect according to a new comparison: 1 of 1.").waitFor();
    await press(dialog, "Close");
    await pin.getByText("The configuration matches the pinned file.").waitFor();
    await press(pin, "Unpin");
    await press(dialog, "Unpin");
    await pin.getByText("No file is pinned.").waitFor();
  });
});
