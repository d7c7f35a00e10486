// The deliverability page, and the evaluation and the Spamhaus key of the spam filter.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, assertFits, launch, need, PHONE, shot } from "./browser.js";
import { api, openConsole, resetAfterwards } from "./console.js";
import { defer, expect, scenario } from "./scenario.js";

const DELIVERABILITY = { path: "/deliverability", title: "Deliverability" };
const SPAM_SCORING = { path: "/spam-filter", title: "Spam scoring" };
const ROUTE = "/deliverability/routes/outlook";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

/** Edits the node's responses to a request, for states that would take a lot of mail to reach. */
async function editResponses(page, url, edit) {
  await page.route(url, async (route) => {
    const json = await (await route.fetch()).json();
    edit(json);
    await route.fulfill({ json });
  });
  defer(() => page.unrouteAll({ behavior: "ignoreErrors" }));
  await page.reload();
}

scenario("a provider that refuses mail is routed through a smart host, and the route is removed", async () => {
  defer(() => api("DELETE", ROUTE));
  const { page } = await openConsole(browser, DELIVERABILITY);
  const problems = page.getByRole("region", { name: "Current problems" });
  await problems.getByText("No repeated refusals").waitFor();
  const refusal = {
    destination: "Outlook.com", description: "Outlook.com refuses mail.", node: "mail.example.test", sender_domain: null,
    domains: ["customer.test"], reply: "550 5.7.1 <b>S3150</b>", remedy: "Request removal.", since: 0, last: 0, count: 3,
  };
  await editResponses(page, /\/api\/v1\/deliverability\?/u, ({ providers }) => {
    const outlook = providers.find(({ id }) => id === "outlook");
    if (!outlook.route) outlook.refusals.push(refusal);
  });
  await problems.getByText(refusal.reply).waitFor();
  await page.getByRole("row", { name: /^DMARC alignment/u }).waitFor();
  await assertAccessible(page);
  await shot(page, "deliverability");

  await problems.getByRole("button", { name: "Use a smart host" }).click();
  const dialog = page.getByRole("dialog", { name: "Route for Outlook.com", exact: true });
  await dialog.getByRole("textbox", { name: "Server" }).fill("relay.example.test");
  await dialog.getByRole("button", { name: "Save" }).click();
  await page.getByText("Mail for Outlook.com is routed through relay.example.test.").waitFor();
  const row = page.getByRole("row", { name: /^Outlook\.com/u });
  await expect(row).toContainText("relay.example.test:25");

  await row.getByRole("button", { name: "Change the route" }).click();
  await dialog.getByRole("button", { name: "Remove" }).click();
  await page.getByRole("dialog", { name: "Remove the route for Outlook.com?" }).getByRole("button", { name: "Remove" }).click();
  await page.getByText("The route for Outlook.com was removed.").waitFor();
  await row.getByRole("button", { name: "Use a smart host" }).waitFor();
  assert.equal((await api("GET", ROUTE)).host, "");
  await page.setViewportSize(PHONE);
  await page.getByRole("list", { name: "Mailbox providers" }).waitFor();
  await assertFits(page);
});

scenario("a read-only administrator sees the providers, but cannot route them", async () => {
  await api("POST", "/users", { name: "observer", password: need("POSTHOUSE_PASSWORD"), rights: "read_only" });
  const { page } = await openConsole(browser, { ...DELIVERABILITY, name: "observer" });
  const table = page.getByRole("table", { name: "Mailbox providers" });
  await table.getByRole("row", { name: /^All others/u }).waitFor();
  await expect(table.getByRole("button")).toHaveCount(0);
});

scenario("an evaluation says that mail is lacking, or shows the errors for each threshold", async () => {
  const { page } = await openConsole(browser, SPAM_SCORING);
  await page.getByRole("button", { name: "Evaluate" }).click();
  await page.getByText("There is too little mail for an evaluation").waitFor();
  const thresholds = [
    { score: 40, is_configured: false, missed: 2, false_positives: 1 },
    { score: 50, is_configured: true, missed: 5, false_positives: 0 },
  ];
  await editResponses(page, /\/spam-evaluation$/u, (evaluation) =>
    Object.assign(evaluation, { state: "complete", problem: null, scored: { ham: 400, spam: 100 }, thresholds }));
  const cells = page.getByRole("table", { name: "Errors for each threshold" }).getByRole("cell");
  await expect(cells).toHaveText(["4", "2 (2%)", "1 (0.25%)", /^5\s*Configured$/u, "5 (5%)", "0 (0%)"]);
});

scenario("a Spamhaus key is checked, and then adds the lists", async () => {
  resetAfterwards("filter.dnsbl", "filter.uribl");
  const key = "example0123456789abcdefghi";
  const { page } = await openConsole(browser, SPAM_SCORING);
  const field = page.getByLabel("Spamhaus DQS key");
  await field.fill("too short");
  await field.press("Enter");
  await page.getByText("26 letters and digits").waitFor();
  await field.fill(key);
  await page.getByRole("button", { name: "Accept terms and use the key" }).click();
  await page.getByText("are now queried with this key").waitFor();
  await expect(field).toHaveValue("");
  await page.getByText("A key is stored.").waitFor();
  await expect(page.getByRole("cell", { name: "zen.dq.spamhaus.net", exact: true })).toBeVisible();
  const zones = (await api("GET", "/spam-filter")).lists.map(({ zone }) => zone);
  assert.deepEqual(zones, ["zen.dq.spamhaus.net", "dbl.dq.spamhaus.net"]);
});
