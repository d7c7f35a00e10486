// The pages of a cluster of several nodes, one scene at a time: the program that starts the nodes brings each scene about.
//
// POSTHOUSE_SCENE         what is the case
//   whole      (default)  all nodes run and reach each other
//   dead                  one node, POSTHOUSE_AWAY, does not answer; POSTHOUSE_NODE_URLS are those that do
//   cut                   the node at POSTHOUSE_CUT_URL is cut off from the majority
//   move                  as whole; the mailbox of POSTHOUSE_MOVED is moved to store POSTHOUSE_MOVED_TO
//   sites                 the sites hq and branch; dora, whose office is Hamburg, comes from the SCIM connection entra
// POSTHOUSE_NODE_URLS     admin addresses, separated by commas
// POSTHOUSE_NODES         how many nodes the cluster has, if not as many as addresses
import { after, before } from "node:test";

import { assertFits, DESK, finish, go, launch, need, open, shot, signOn } from "./browser.js";
import { expect, scenario } from "./scenario.js";

const SCENE = process.env.POSTHOUSE_SCENE ?? "whole";
const URLS = need("POSTHOUSE_NODE_URLS").split(",").map((url) => url.trim().replace(/\/$/, ""));
const COUNT = Number(process.env.POSTHOUSE_NODES ?? URLS.length);
const NAME = process.env.POSTHOUSE_ADMIN ?? "admin";
const PASSWORD = need("POSTHOUSE_PASSWORD");
/** How long the cluster may take until a page shows what is the case. */
const SETTLES = 60_000;

let browser;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

/** Only the test of the present scene is there: a skipped one would look like one that was left out. */
function scene(name, title, body) {
  if (SCENE === name) scenario(title, body);
}

async function administrator(url) {
  const tab = await open(browser, url, DESK);
  await signOn(tab.page, url, NAME, PASSWORD);
  await tab.page.getByRole("heading", { name: "Dashboard", level: 1 }).waitFor();
  return tab;
}

/** The row of a node in the table of nodes. */
const row = (page, id) => page.getByRole("table", { name: "Nodes" }).getByRole("row").filter({ has: page.getByRole("button", { name: new RegExp(`^${id} `) }) });

/** Waits until `count` rows of the table have this text. */
async function rows(page, table, text, count) {
  const found = page.getByRole("table", { name: table }).getByRole("row").filter({ hasText: text });
  await expect(found, `rows of ${table} with ${text}`).toHaveCount(count, { timeout: SETTLES });
}

scene("whole", "every node shows all nodes, stores and round trips", async () => {
  for (const [index, url] of URLS.entries()) {
    const tab = await administrator(url);
    const { page } = tab;
    await go(page, "Cluster");
    await rows(page, "Nodes", "active", COUNT);
    await page.getByText("writable", { exact: true }).waitFor();
    await page.getByRole("tab", { name: "Stores" }).click();
    await rows(page, "Stores", /OK/, COUNT);
    await page.getByRole("tab", { name: "Reachability" }).click();
    const matrix = page.getByRole("table", { name: "Round-trip times" });
    await matrix.getByText(/ms$/).nth(COUNT * (COUNT - 1) - 1).waitFor({ timeout: SETTLES });
    await assertFits(page);
    await shot(page, `nodes-whole-${index + 1}`);
    await finish(tab);
  }
});

scene("dead", "a node that is away stands out, and its replacement shows the dry run and then the invite code", async () => {
  const away = need("POSTHOUSE_AWAY");
  const { page } = await administrator(URLS[0]);
  await page.getByRole("region", { name: "Health" }).getByText(new RegExp(`^Node ${away} .* is unreachable`)).waitFor({ timeout: SETTLES });
  await page.getByRole("link", { name: `${COUNT - 1} of ${COUNT} online` }).getByRole("img", { name: "Critical" }).waitFor({ timeout: SETTLES });
  await shot(page, "nodes-dead-dashboard");
  await go(page, "Cluster");
  await row(page, away).getByText("unreachable").waitFor({ timeout: SETTLES });
  await rows(page, "Nodes", "active", COUNT - 1);
  await page.getByText("writable", { exact: true }).waitFor();
  await page.getByRole("tab", { name: "Stores" }).click();
  await rows(page, "Stores", /OK/, COUNT);
  await shot(page, "nodes-dead-stores");
  await page.getByRole("tab", { name: "Nodes" }).click();
  await row(page, away).getByRole("button").first().click();
  const node = page.getByRole("dialog", { name: new RegExp(`^Node ${away}`) });
  await node.getByRole("button", { name: "Replace" }).click();
  const dialog = page.getByRole("dialog", { name: `Replace node ${away}` });
  await dialog.getByText("Planned steps").waitFor();
  await shot(page, "nodes-dead-replace");
  await dialog.getByRole("button", { name: "Replace" }).click();
  await node.getByText("removed", { exact: true }).waitFor({ timeout: SETTLES });
  await dialog.getByLabel("Code", { exact: true }).waitFor({ timeout: SETTLES });
});

scene("cut", "on a node that is cut off every page says that settings are read-only, and a change is refused with the reason", async () => {
  const url = need("POSTHOUSE_CUT_URL").replace(/\/$/, "");
  const tab = await administrator(url);
  const { page } = tab;
  const banner = page.getByRole("alert").filter({ hasText: "Settings are read-only on this node" });
  await banner.waitFor({ timeout: SETTLES });
  for (const name of ["Users", "Groups", "Domains", "All settings", "Cluster"]) {
    await go(page, name);
    await banner.waitFor();
  }
  await page.getByText("read-only", { exact: true }).waitFor();
  await shot(page, "nodes-cut-cluster");
  await go(page, "Aliases");
  await page.getByRole("button", { name: "Add an alias" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("textbox", { name: "Alias", exact: true }).fill("cut-off");
  await dialog.getByLabel("Delivers to").fill(NAME);
  await dialog.getByRole("button", { name: "Save" }).click();
  const refusal = dialog.getByRole("alert");
  await refusal.waitFor();
  await expect(refusal).toHaveText(/Nothing was changed/, { useInnerText: true });
  await shot(page, "nodes-cut-refused");
  // The refusal is a 503, which the browser notes as a failed request.
  tab.expected.push(/status of 503/);
});

/** Opens the mailbox of a user. */
async function mailbox(page, name) {
  await go(page, "Users");
  await page.getByPlaceholder("Search name").fill(name);
  await page.getByRole("row").filter({ hasText: `${name}@` }).getByRole("button").first().click();
  const user = page.getByRole("main");
  await user.getByRole("tab", { name: "Mailbox" }).click();
  return user;
}

scene("move", "a mailbox is moved from the page of its user, and page and queue show it until it is done", async () => {
  const [name, to] = [need("POSTHOUSE_MOVED"), need("POSTHOUSE_MOVED_TO")];
  const { page } = await administrator(URLS[0]);
  const user = await mailbox(page, name);
  await user.getByLabel("Target store").first().click();
  await page.getByRole("option", { name: new RegExp(`^Store ${to}:`) }).click();
  await user.getByRole("button", { name: "Move the mailbox" }).click();
  const dialog = page.getByRole("dialog", { name: `Move the mailbox of ${name}` });
  await dialog.getByText("Planned steps").waitFor();
  await shot(page, "nodes-move-plan");
  await dialog.getByRole("button", { name: "Move", exact: true }).click();
  await dialog.waitFor({ state: "hidden" });
  // the page that was opened before the move says where the mailbox is now
  await user.getByText(new RegExp(`^Store ${to}:`)).first().waitFor({ timeout: SETTLES });
  await shot(page, "nodes-move-moved");
  await go(page, "Cluster");
  await page.getByRole("tab", { name: /^Moves/ }).click();
  const line = page.getByRole("table", { name: "Moves" }).getByRole("row").filter({ hasText: name });
  await line.getByText("completed", { exact: true }).waitFor({ timeout: SETTLES });
  await shot(page, "nodes-move-done");
  // and so does another node
  const other = await administrator(URLS[1]);
  const there = await mailbox(other.page, name);
  await there.getByText(new RegExp(`^Store ${to}:`)).first().waitFor({ timeout: SETTLES });
});

scene("sites", "sites come from a rule or the user, and misplaced mailboxes are moved", async () => {
  const tab = await administrator(URLS[0]);
  const { page } = tab;
  const choose = async (scope, label, option) => {
    await scope.getByLabel(label, { exact: true }).first().click();
    await page.getByRole("option", { name: option, exact: true }).click();
  };

  await go(page, "Directories");
  await page.getByRole("button", { name: "entra", exact: true }).click();
  const editor = page.getByRole("dialog", { name: "entra" });
  await editor.getByRole("button", { name: "Add a rule" }).click();
  await choose(editor, "Match by", "Office");
  await choose(editor, "Site", "branch");
  await editor.getByLabel("Pattern", { exact: true }).fill("ham*");
  await editor.getByRole("button", { name: "Preview the rules" }).click();
  await rows(page, "Preview the rules", /dora.*Site.*branch.*Rule 1/, 1);
  await shot(page, "sites-rules");
  await editor.getByRole("button", { name: "Save" }).click();
  await editor.waitFor({ state: "hidden" });

  await go(page, "Users");
  await page.getByRole("button", { name: "Anna Example", exact: true }).click();
  await choose(page.getByRole("tabpanel", { name: "Account" }), "Site", "branch");
  const saved = page.waitForResponse((response) => response.request().method() === "PUT" && response.ok());
  await page.getByRole("button", { name: "Save" }).click();
  await saved;
  await go(page, "Users");
  await rows(page, "Users", "branch (mailbox in hq)", 2);
  await shot(page, "sites-users");

  await go(page, "Cluster");
  await page.getByRole("tab", { name: /^Moves/ }).click();
  await page.getByRole("checkbox", { name: "Select dora@example.test" }).check();
  await assertFits(page);
  await shot(page, "sites-misplaced");
  await page.getByRole("link", { name: "Change the bandwidth limit" }).click();
  await expect(page.getByLabel("Bandwidth limit for mailbox moves").first()).toBeFocused();
  for (const [button, left] of [["Move selected", 1], ["Move all", 0]]) {
    await page.getByRole("button", { name: button }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Move", exact: true }).click();
    await rows(page, "Moves", "completed", 2 - left);
    await rows(page, "Mailboxes in the wrong site", "@example.test", left);
  }
  await finish(tab);
});
