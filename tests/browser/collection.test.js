// Adding, testing and running a provider mailbox.
import { after, before } from "node:test";

import { assertAccessible, go, launch, need, shot } from "./browser.js";
import { openConsole } from "./console.js";
import { expect, scenario } from "./scenario.js";

let browser;
/** The page of the running scenario. */
let page;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

/** @param {string} name */
const button = (name) => page.getByRole("button", { name, exact: true });

scenario("a catch-all mailbox is set up from a sample message and collected", async () => {
  ({ page } = await openConsole(browser));
  await go(page, "Mail collection");
  await button("Add a provider mailbox").click();
  await page.getByLabel(/^Server/).fill("127.0.0.1");
  await page.getByLabel("Port", { exact: true }).fill(need("PROVIDER_PORT"));
  await page.getByLabel("Username").fill("all");
  await page.getByLabel("Password").fill(need("PROVIDER_PASSWORD"));
  await page.getByLabel(/^Deliver to/).fill("chen@example.test");
  await button("Test connection").click();
  const [fingerprint] = /(\w\w:){31}\w\w/.exec(await page.getByText("is not trusted").textContent()) ?? [""];
  await page.getByLabel("Certificate fingerprint").fill(fingerprint);
  await button("Test connection").click();
  await button("X-Envelope-To (1): sales@old.test").click();
  await page.getByLabel("Sorting rules").fill("*@old.test = bob@example.test");
  await page.getByLabel("Enabled").uncheck();
  await assertAccessible(page);
  await shot(page, "collection-editor");
  await button("Save").click();
  await button("Collect now").click();
  await page.getByText("1 collected, 0 skipped, 0 remaining").waitFor();
  await assertAccessible(page);
  await shot(page, "collection");
  await page.getByText("all (127.0.0.1)").click();
  await expect(page.getByLabel(/^Envelope field/)).toHaveValue("X-Envelope-To");
  await expect(page.getByLabel("Password")).toHaveValue("");
  await button("Save").click();
  await page.getByRole("dialog").waitFor({ state: "hidden" });
});
