// A fresh node joins a cluster in the browser, and serves the cluster's users afterwards. Needs a node without settings, and an
// invitation of a node that runs.
//
// POSTHOUSE_SETUP_URL, POSTHOUSE_SETUP_CODE, POSTHOUSE_SETUP_ADDRESSES   as for setup.test.js
// POSTHOUSE_INVITATION     the code of the invitation
// POSTHOUSE_LINK           where other nodes reach the fresh one
import { after, before } from "node:test";

import { assertFits, DESK, finish, go, launch, need, open, servesAt, shot, signOn } from "./browser.js";
import { scenario } from "./scenario.js";

const URL = need("POSTHOUSE_SETUP_URL").replace(/\/$/, "");
const NAME = process.env.POSTHOUSE_ADMIN ?? "admin";

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

const next = (page) => page.getByRole("button", { name: "Continue" }).click();
const step = (page, title) => page.getByRole("heading", { name: title, level: 1 }).waitFor();

scenario("a fresh node joins by the code of an invitation", async () => {
  const tab = await open(browser, URL, DESK);
  const { page } = tab;
  await page.goto(`${URL}/`);
  await step(page, "Set up this node");
  await page.getByLabel("Setup code").fill(need("POSTHOUSE_SETUP_CODE"));
  await page.getByRole("button", { name: "Start setup" }).click();
  await step(page, "Setup type");
  await page.getByRole("radio", { name: "Join an existing cluster" }).check();
  await next(page);
  await step(page, "Invitation");
  await page.getByRole("textbox", { name: "Invite code" }).fill(need("POSTHOUSE_INVITATION"));
  await page.getByText(/This node will connect to/).waitFor();
  await page.getByLabel("Host name of this node").fill("second.example.test");
  await page.getByLabel("Addresses of this node").fill(need("POSTHOUSE_LINK"));
  await next(page);
  await step(page, "Checks");
  await page.getByRole("button", { name: "Check again" }).waitFor();
  await page.getByRole("status").waitFor({ state: "detached" });
  await next(page);
  await step(page, "Summary");
  await assertFits(page);
  await shot(page, "join-1-summary");
  await page.getByRole("button", { name: "Join now" }).click();
  const url = await servesAt(browser);
  await shot(page, "join-2-joined");
  tab.complaints.length = 0; // the node took its services up anew in between
  await finish(tab);

  const second = await open(browser, url, DESK);
  await signOn(second.page, url, NAME, need("POSTHOUSE_PASSWORD"));
  await second.page.getByRole("heading", { name: "Dashboard", level: 1 }).waitFor();
  await go(second.page, "Cluster");
  const rows = second.page.getByRole("table", { name: "Nodes" }).getByRole("row").filter({ hasText: "active" });
  await rows.nth(1).waitFor({ timeout: 60_000 });
  await second.page.getByText("second.example.test").first().waitFor();
  await shot(second.page, "join-3-cluster");
});
