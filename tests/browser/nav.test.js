// The frame of the admin console: menu, quick find, help and language.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { assertAccessible, assertFits, DESK, finish, launch, loaded, need, open, PHONE, shot, signOn } from "./browser.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
const PASSWORD = need("POSTHOUSE_PASSWORD");
const PAGES_WITHOUT_TAB = ["/import", "/templates", "/causes", "/account", "/sorting", "/sharing"].map((path) => `/admin${path}`);

let browser, admin, page;
before(async () => {
  browser = await launch();
  admin = await signedIn("admin");
  page = admin.page;
});
after(async () => {
  try { await finish(admin); } finally { await browser?.close(); }
});

async function signedIn(name) {
  const tab = await open(browser, URL);
  await signOn(tab.page, URL, name, PASSWORD);
  await tab.page.getByRole("heading", { name: "Dashboard", level: 1 }).waitFor();
  return tab;
}

async function addUser(data) {
  const response = await admin.context.request.post(`${URL}/api/v1/users`, { data: { password: PASSWORD, ...data }, headers: { "x-posthouse-request": "1" } });
  assert.ok(response.ok(), await response.text());
  return response.json();
}

const hrefs = (links) => links.evaluateAll((all) => all.map((link) => link.getAttribute("href")));

/** Opens another page without loading the console again, which would take too long for all pages. */
async function visit(page, path) {
  if (page.url() === `${URL}${path}`) return;
  const previous = await page.title();
  await page.evaluate((path) => history.pushState(null, "", path), path);
  await page.waitForFunction((previous) => document.title !== previous, previous);
  await page.getByRole("heading", { level: 1 }).waitFor();
  await loaded(page);
}

/** Returns the path of every page that the menu leads to, and of the pages that have no tab. */
async function allPages(page) {
  const areas = await hrefs(page.getByRole("navigation", { name: /^(Main menu|Hauptmenü)$/ }).locator('a[href^="/admin"]'));
  const paths = new Set(areas);
  for (const area of areas) {
    await visit(page, area);
    for (const path of await hrefs(page.locator(".tabs a"))) paths.add(path);
  }
  assert.ok(paths.size > 40, `the menu has only ${paths.size} pages`);
  return [...paths, ...PAGES_WITHOUT_TAB];
}

/** Types into the open quick find and returns the titles of the results. */
async function find(page, text) {
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("combobox").fill(text);
  await dialog.getByRole("status").getByText(/result|Treffer/).waitFor();
  return dialog.getByRole("option").locator("p:first-child").allInnerTexts();
}

test("quick find knows the usual terms in English and German", async () => {
  const expected = {
    "Outbound mail": ["smart host", "Smarthost", "relay", "Sendeconnector"],
    "Users": ["2FA", "MFA", "out of office", "Abwesenheit"],
    "Spam and antivirus": ["whitelist", "white list", "blacklist", "antivirus", "Virenschutz"],
    "DNS records": ["DKIM", "spf", "DKIM record"],
    "IP block lists (DNSBL)": ["RBL"],
    "Retention": ["retention", "Aufbewahrungsrichtlinie"],
    "Default mailbox quota": ["Postfachgrosse", "mailbox.quota_bytes"],
    "TLS certificate": ["PFX", "CSR", "lets encrypt"],
    "Connections": ["disconnect"],
    "Services": ["ports"],
  };
  await page.keyboard.press("Control+k");
  for (const [title, terms] of Object.entries(expected)) {
    for (const term of terms) assert.equal((await find(page, term))[0], title, term);
  }
  assert.deepEqual(await find(page, "no such thing"), []);
  assert.ok((await find(page, "quota")).includes("Default mailbox quota"));
  await assertAccessible(page);
  await shot(page, "quick-find");
  await page.keyboard.press("Escape");
  await page.getByRole("dialog").waitFor({ state: "detached" });
});

test("a result leads to the setting's field or to the user's page", async () => {
  await page.getByRole("button", { name: "Quick find" }).click();
  await find(page, "RBL");
  await page.keyboard.press("Enter");
  await page.waitForURL(`${URL}/admin/filter#filter.address_lists`);
  await page.locator('[id="filter.address_lists"]:focus-within').waitFor();

  const user = await addUser({ name: "zoe", display_name: "Zoe <b>Quill</b>" });
  await page.keyboard.press("Control+k");
  assert.deepEqual(await find(page, "zoe"), ["Zoe <b>Quill</b>"]);
  await page.getByRole("dialog").getByRole("option").click();
  await page.waitForURL(`${URL}/admin/users/${user.id}`);
  await page.getByRole("heading", { name: "Zoe <b>Quill</b>", level: 1 }).waitFor();
  assert.equal(await page.locator('.tabs [aria-current="page"]').innerText(), "Users");
  assert.equal(await page.getByRole("link", { name: "Help", exact: true }).getAttribute("href"), "/admin/help/guide/users");
});

test("quick find offers only what the role may open", async () => {
  const consoleResults = async (name, rights, terms) => {
    await addUser({ name, rights });
    const tab = await signedIn(name);
    await tab.page.keyboard.press("Control+k");
    const found = [];
    for (const term of terms) found.push(await find(tab.page, term));
    await finish(tab);
    return found;
  };
  assert.deepEqual(await consoleResults("plain", "none", ["zoe", "RBL", "MFA"]), [[], [], ["Your account"]]);
  assert.deepEqual(await consoleResults("local", "own_domain", ["zoe", "RBL", "PFX"]), [["Zoe <b>Quill</b>"], [], []]);
  assert.deepEqual(await consoleResults("auditor", "read_only", ["relayhost", "mynetworks"]), [[], ["Relay for trusted networks"]]);
});

test("Help opens the section for the page, and links within the manual work", async () => {
  await visit(page, "/admin/queue");
  const [manual] = await Promise.all([admin.context.waitForEvent("page"), page.getByRole("link", { name: "Help", exact: true }).click()]);
  await manual.locator("h2:focus", { hasText: "Manage the mail queue" }).waitFor();
  await manual.close();

  await page.goto(`${URL}/admin/help/guide/users`);
  await page.getByRole("heading", { name: "Users", level: 1 }).waitFor();
  await assertAccessible(page);
  await shot(page, "manual");
  const link = page.locator('article a[href*="/reference/"][href*="#"]').first();
  const href = await link.getAttribute("href");
  await link.click();
  await page.locator(`[id="${href.split("#")[1]}"]:focus`).waitFor();
  assert.equal(page.url(), `${URL}${href}`);

  await page.setViewportSize(PHONE);
  await page.getByRole("button", { name: "Table of contents" }).click();
  await page.getByRole("navigation", { name: "Table of contents" }).getByRole("link", { name: "Ports and firewall" }).click();
  await page.getByRole("heading", { name: "Ports and firewall", level: 1 }).waitFor();
  await assertFits(page);
  await assertAccessible(page);
  await shot(page, "manual-phone");
  await page.setViewportSize(DESK);
});

test("every help link and every link in the manual reaches a heading, and all images load", async () => {
  const headings = new Set();
  const links = [];
  for (const chapter of await hrefs(page.getByRole("navigation", { name: "Table of contents" }).getByRole("link"))) {
    await visit(page, chapter);
    const ids = await page.locator("article :is(h1, h2, h3, h4)").evaluateAll((all) => all.map((heading) => heading.id));
    for (const target of [chapter, ...ids.map((id) => `${chapter}#${id}`)]) headings.add(target);
    links.push(...(await hrefs(page.locator("article a:not([target])"))));
    await page.locator("article img").evaluateAll((all) => Promise.all(all.map((image) => image.decode())));
  }
  for (const path of await allPages(page)) {
    await visit(page, path);
    const href = await page.getByRole("link", { name: "Help", exact: true }).getAttribute("href");
    assert.ok(headings.has(href), `the help link of ${path} is ${href}: correct it in help/topics.ts`);
  }
  assert.deepEqual(links.filter((href) => !headings.has(href)), []);
});

test("the account menu switches to German, and every page opens in German", async () => {
  await page.getByRole("button", { name: "Your account" }).click();
  await page.getByRole("menuitemradio", { name: "Deutsch" }).waitFor();
  await assertAccessible(page);
  await page.getByRole("menuitemradio", { name: "Deutsch" }).click();
  await page.getByRole("navigation", { name: "Hauptmenü" }).waitFor();
  assert.equal(await page.locator("html").getAttribute("lang"), "de");
  for (const path of await allPages(page)) {
    await visit(page, path);
    const text = await page.locator("body").innerText();
    assert.doesNotMatch(text, /Something went wrong|Noch einmal versuchen|undefined/, path);
    // The appearance page lists the placeholders of a signature, and the disclaimers page lists its own.
    const checked = path === "/admin/disclaimers" ? text.replace(/\{name\}( \{\w+\})+/, "") : text;
    if (path !== "/admin/appearance") assert.doesNotMatch(checked, /\{\w+\}/, path);
  }
  await page.setViewportSize(PHONE);
  await page.getByRole("button", { name: "Schnellsuche" }).click();
  assert.equal((await find(page, "smart host"))[0], "Ausgehende E-Mail");
  await assertFits(page);
  await shot(page, "quick-find-phone");
});

test("the choice applies after the next sign-in and in webmail, which loads no console texts", async () => {
  const tab = await open(browser, URL);
  await signOn(tab.page, URL, "admin", PASSWORD);
  await tab.page.getByRole("navigation", { name: "Hauptmenü" }).waitFor();
  const get = async (path) => (await tab.context.request.get(`${URL}${path}`)).text();
  assert.equal(JSON.parse(await get("/api/v1/start")).preferences.language, "de");
  const cached = JSON.parse(/const FILES = (.*);/.exec(await get("/sw.js"))[1]);
  for (const path of cached) assert.doesNotMatch(await get(path), /Schnellsuche|Go-live checklist/, path);
  await finish(tab);
});

test("without a choice, the browser's language applies", async () => {
  const tab = await open(browser, URL, DESK, { locale: "de-AT" });
  await tab.page.goto(`${URL}/admin/`);
  await tab.page.getByRole("heading", { name: "Anmelden", level: 1 }).waitFor();
  await finish(tab);
});
