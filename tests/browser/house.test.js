// The areas of the administration: settings where they are needed, sorted lists, the appearance of a domain, and the idle time.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, assertFits, DESK, go, launch, loaded, need, PHONE, shot } from "./browser.js";
import { api, openConsole, overrideSetting, resetAfterwards, signedIn } from "./console.js";
import { defer, expect, scenario } from "./scenario.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
const LOGO = `<svg xmlns="http://www.w3.org/2000/svg" width="40" height="40"><script>document.documentElement.remove()</script>
  <rect width="40" height="40" rx="8" fill="#0b6b3a"/><path d="M10 28 20 10l10 18z" fill="#fff"/></svg>`;

let browser;
/** The page of the running scenario. */
let page;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

const amount = async (name) => [await page.getByRole("textbox", { name }).inputValue(), await page.getByLabel(`Unit: ${name}`).locator(":checked").textContent()];

scenario("the admin port leads to the console, and every setting has a page where it is needed", async () => {
  ({ page } = await signedIn(browser));
  await page.goto(`${URL}/settings?from=bookmark`);
  await page.getByRole("region", { name: "Lockout" }).waitFor();
  await expect(page).toHaveURL(`${URL}/admin/settings?from=bookmark`);
  const withHome = () => page.locator("section", { has: page.getByRole("link", { name: "›" }) }).locator("label[id]").evaluateAll((labels) => labels.map((label) => label.control.id).toSorted());
  await expect.poll(withHome, "give them a home in settings/homes.ts").toEqual((await api("GET", "/settings")).map((one) => one.name).toSorted());
});

scenario("sizes and times are shown and typed in units", async () => {
  ({ page } = await openConsole(browser));
  resetAfterwards("smtp.max_message_bytes");
  await go(page, "Limits");
  await expect.poll(() => amount("Idle timeout for mail clients")).toEqual(["30", "minutes"]);
  await assertAccessible(page);
  await shot(page, "limits");
  await expect.poll(() => amount("Maximum message size")).toEqual(["50", "MB"]);
  await page.getByLabel("Unit: Maximum message size").selectOption("GB");
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByText("Enter a value from 64 KB to 256 MB.").waitFor();
  await page.getByRole("textbox", { name: "Maximum message size" }).fill("0.125");
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByText("Saved", { exact: true }).waitFor();
  await page.reload();
  await expect.poll(() => amount("Maximum message size")).toEqual(["128", "MB"]);
  assert.equal((await api("GET", "/settings")).find((one) => one.name === "smtp.max_message_bytes").value, 128 << 20);
});

scenario("a time is offered only in units that its maximum allows", async () => {
  ({ page } = await openConsole(browser, { path: "/filter", title: "Spam and antivirus" }));
  await expect.poll(() => amount("Greeting delay")).toEqual(["0", "seconds"]);
  await expect(page.getByLabel("Unit: Greeting delay").locator("option")).toHaveText(["seconds", "minutes"]);
});

scenario("a list of several pages is sorted as a whole, by the keyboard", async () => {
  ({ page } = await openConsole(browser));
  for (let number = 10; number < 62; number += 1) await api("POST", "/contacts", { name: `c${number}`, display_name: `Contact ${99 - number}` });
  await go(page, "Contacts");
  await page.getByRole("button", { name: "Name", exact: true }).focus();
  for (const first of ["Contact 38", "Contact 89"]) {
    await page.keyboard.press("Enter");
    await page.locator("tbody tr:first-child", { hasText: first }).waitFor();
  }
  await page.setViewportSize(PHONE);
  await page.getByLabel("Sort order: Contacts").selectOption("By name");
  await page.getByRole("list", { name: "Contacts" }).locator("> :first-child", { hasText: "Contact 38" }).waitFor();
  await assertFits(page);
});

scenario("a domain gets its look, and the webmail begins with it", async () => {
  ({ page } = await openConsole(browser));
  const [domain] = await api("GET", "/domains");
  defer(() => api("PUT", `/domains/${domain.id}/appearance`, {}));
  await go(page, "Appearance");
  await page.getByLabel("Applies to", { exact: true }).selectOption({ index: 1 });
  await page.getByLabel("Host names").waitFor();
  await page.getByLabel("Name", { exact: true }).fill("Example Mail");
  await page.getByRole("textbox", { name: "Colour", exact: true }).fill("#ffcc00");
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByRole("alert").filter({ hasText: "4.5:1 is required" }).first().waitFor();
  await page.getByRole("textbox", { name: "Colour", exact: true }).fill("#0b6b3a");
  await page.getByLabel("Logo", { exact: true }).setInputFiles({ name: "logo.svg", mimeType: "image/svg+xml", buffer: Buffer.from(LOGO) });
  await page.getByRole("button", { name: "Add a link" }).click();
  await page.getByLabel("Label of link 1").fill("Help desk");
  await page.getByLabel("Address of link 1").fill("tel:+49301234");
  await page.getByLabel("Forward to external addresses").selectOption("No");
  await page.getByLabel("Maximum attachment size", { exact: true }).fill("20");
  await page.getByRole("button", { name: "Save" }).click();
  await page.getByText("Saved.").waitFor();
  const preview = page.getByRole("region", { name: "Preview" });
  await preview.getByText("Example Mail").waitFor();
  await expect(preview.getByAltText("Logo")).toHaveJSProperty("naturalWidth", 40);
  await assertAccessible(page);
  await page.evaluate(() => scrollTo(0, 0));
  await shot(page, "webmail-appearance");
  await page.setViewportSize(PHONE);
  await page.reload();
  await page.getByLabel("Applies to", { exact: true }).selectOption({ index: 1 });
  await page.getByLabel("Address of link 1").waitFor();
  await assertFits(page);
  await page.setViewportSize(DESK);

  const link = await page.getByRole("link", { name: "Open webmail" }).evaluate((one) => one.href);
  const html = await (await page.request.get(link)).text();
  const written = await page.evaluate((html) => new DOMParser().parseFromString(html, "text/html").querySelector('meta[name="posthouse"]').content, html);
  const { name, colour, links, allow, maxAttachmentBytes } = JSON.parse(written).appearance;
  assert.deepEqual([name, colour, links, allow.forwardOutside, maxAttachmentBytes], ["Example Mail", "#0b6b3a", [{ label: "Help desk", url: "tel:+49301234" }], false, 20 << 20]);
});

scenario("keys keep a session alive, and a page that is left alone notices its end", async () => {
  ({ page } = await signedIn(browser));
  await overrideSetting("http.idle_seconds", 3600);
  await page.clock.install();
  await page.goto(`${URL}/admin/sessions`);
  await expect.poll(() => amount("Idle session timeout")).toEqual(["1", "hours"]);
  await loaded(page);
  const told = page.waitForResponse("**/session/activity");
  await page.keyboard.press("Tab");
  assert.equal((await told).status(), 204);
  await page.context().clearCookies();
  await page.clock.fastForward("01:10:00");
  await page.getByRole("heading", { name: "Sign in" }).waitFor();
});
