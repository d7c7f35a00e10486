// Chromium for the tests: every violation of the Content-Security-Policy, every request to another origin and every error
// on a page fails the test that caused it.
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

import { chromium, firefox } from "playwright-core";

import { adopt, expect, TIMEOUT } from "./scenario.js";

const FLAGS = [
  "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
  "--disable-component-update", "--disable-sync",
];

export const PHONE = { width: 375, height: 720 };
export const DESK = { width: 1280, height: 860 };

// The headless shell has the engine of Chromium without the browser's own pages and services, which cost processor time.
const CHROMIUM = process.env.CHROMIUM ?? "/usr/bin/chromium-headless-shell";
const SCREENSHOTS = process.env.POSTHOUSE_SCREENSHOTS;

export function need(name) {
  const value = process.env[name];
  assert.ok(value, `${name} is not set: see README.md`);
  return value;
}

/** Service workers need `--ignore-certificate-errors` among `flags`. */
export async function launch(flags = []) {
  return chromium.launch({ executablePath: CHROMIUM, headless: true, args: [...FLAGS, ...flags] });
}

/** Starts an unmodified Firefox, which Playwright controls with WebDriver BiDi. */
export async function launchFirefox() {
  // Playwright turns off updates and telemetry. These preferences stop the other background connections.
  const firefoxUserPrefs = {
    "network.dns.disabled": true, "network.trr.mode": 5, "network.proxy.type": 0, "network.captive-portal-service.enabled": false,
    "dom.push.connection.enabled": false, "services.settings.server": "data:,#remote-settings-dummy/v1",
  };
  const browser = await firefox.launch({ channel: "moz-firefox", executablePath: process.env.FIREFOX ?? "/usr/bin/firefox-esr", headless: true, firefoxUserPrefs });
  // Playwright 1.65 sets the colour scheme of every context with a command that Firefox 153 lacks, and has no option to omit it.
  const session = browser._connection.toImpl(browser)._browserSession;
  const send = session.send.bind(session);
  session.send = async (method, parameters) => (method === "emulation.setMediaFeaturesOverride" ? {} : send(method, parameters));
  return browser;
}

/** While working on the pages: those of a folder in place of the ones that are built into the node. */
async function showBuild(context, folder) {
  await context.route(({ pathname }) => !/^\/(api|jmap|dav)\//.test(pathname), async (route) => {
    const path = join(folder, new URL(route.request().url()).pathname);
    if (existsSync(path) && statSync(path).isFile()) return route.fulfill({ path });
    let response = await route.fetch({ maxRedirects: 0 });
    // Playwright does not intercept a redirected request, so the browser would get the node's own pages.
    if (response.headers().location?.startsWith("/admin")) response = await route.fetch();
    const metas = (await response.text()).match(/<meta name="(csp-nonce|posthouse)"[^>]*>/g);
    if (!metas) return route.fulfill({ response });
    const page = readFileSync(join(folder, metas.length > 1 ? "mail.html" : "index.html"), "utf8");
    return route.fulfill({ response, body: page.replace(/<meta name="(csp-nonce|posthouse)"[^>]*>/g, () => metas.shift()) });
  });
}

/** Fails if axe finds anything against WCAG 2.2 AA. Frames with mail of strangers are not ours. */
export async function assertAccessible(page) {
  // Loading axe and describing the elements that pass would cost more than the check itself.
  if (!(await page.evaluate(() => "axe" in globalThis))) await page.evaluate(readFileSync(new URL(import.meta.resolve("axe-core/axe.min.js")), "utf8"));
  const tags = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"];
  const options = { iframes: false, runOnly: { type: "tag", values: tags }, resultTypes: ["violations"] };
  const violations = await page.evaluate(async (options) => (await globalThis.axe.run(options)).violations, options);
  assert.deepEqual(violations.flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html.slice(0, 200)} ${node.failureSummary}`)), []);
}

/** A page of its own browser profile, with the complaints that it collects. Those that match a pattern in `expected` are ignored. */
export async function open(browser, url, viewport = DESK, options = {}) {
  // a worker needs a certificate that the browser trusts: see `launch`
  const context = await browser.newContext({ ignoreHTTPSErrors: true, viewport, reducedMotion: "reduce", serviceWorkers: "block", ...options });
  return watched(context, url);
}

/** The same in a browser of its own that has the tickets of this cache. */
export async function launchWithTicket(profile, cache, url, viewport) {
  const { hostname } = new URL(url);
  const args = [...FLAGS, `--auth-server-allowlist=${hostname}`];
  const options = { ignoreHTTPSErrors: true, viewport, locale: "en-GB", reducedMotion: "reduce", serviceWorkers: "block" };
  const env = { ...process.env, KRB5CCNAME: cache };
  return watched(await chromium.launchPersistentContext(profile, { executablePath: CHROMIUM, headless: true, args, env, ...options }), url);
}

async function watched(context, url) {
  if (process.env.POSTHOUSE_PAGES) await showBuild(context, process.env.POSTHOUSE_PAGES);
  const page = await context.newPage();
  const complaints = [];
  const origin = new URL(url).origin;
  page.on("console", (message) => {
    const text = message.text();
    const expected = message.type() === "error" && /Failed to load resource: the server responded with a status of (4|502)/.test(text);
    if ((message.type() === "error" || /Content.Security.Policy/i.test(text)) && !expected) complaints.push(text);
  });
  page.on("pageerror", (error) => complaints.push(String(error)));
  // Choosers are caught only while somebody listens, and that takes a moment to begin: a key may be quicker.
  page.on("filechooser", () => {});
  page.on("request", (request) => {
    const address = request.url();
    if (!address.startsWith("data:") && new URL(address).origin !== origin) complaints.push(`request to ${address}`);
  });
  await page.addInitScript(() => {
    globalThis.cspViolations = [];
    document.addEventListener("securitypolicyviolation", (event) => {
      globalThis.cspViolations.push(`${event.violatedDirective} ${event.blockedURI} ${event.sample}`);
    });
  });
  context.setDefaultTimeout(TIMEOUT);
  const tab = { context, page, complaints, expected: [] };
  await adopt(context, () => assertNoComplaints(tab));
  return tab;
}

async function assertNoComplaints({ page, complaints, expected = [] }) {
  const violations = page.isClosed() ? [] : await page.evaluate(() => globalThis.cspViolations ?? []);
  assert.deepEqual([...complaints.filter((text) => !expected.some((pattern) => pattern.test(text))), ...violations], []);
}

/** Ends a page before its scenario does. If it complained, this fails and leaves it open for the trace. */
export async function finish(tab) {
  await assertNoComplaints(tab);
  await tab.context.close();
}

/** Returns an HTTP client with its own cookies, which is closed with the scenario. */
export async function httpClient(browser) {
  const context = await browser.newContext({ ignoreHTTPSErrors: true });
  await adopt(context);
  return context.request;
}

export async function shot(page, name) {
  if (!SCREENSHOTS) return;
  mkdirSync(SCREENSHOTS, { recursive: true });
  await page.screenshot({ path: join(SCREENSHOTS, `${name}.png`), fullPage: true });
}

/** Everything on the page has its content: a page may have several parts that load by themselves. Hidden tabs load when they are opened. */
export async function loaded(page) {
  await page.waitForFunction(() => ![...document.querySelectorAll('[role="status"][aria-label="Loading"]')].some((one) => one.checkVisibility()));
}

/** Nothing is wider than the window. */
export async function assertFits(page) {
  // After a resize, the space for the navigation shrinks in a CSS transition.
  await page.evaluate(() => Promise.allSettled(document.getAnimations().filter((one) => one instanceof CSSTransition).map((one) => one.finished)));
  const overflow = () => page.evaluate(() => document.documentElement.scrollWidth - globalThis.innerWidth);
  await expect.poll(overflow, "the page is wider than the window").toBeLessThanOrEqual(0);
}

export async function signOn(page, url, name, password) {
  await page.goto(`${url}/`);
  await page.getByLabel("Name or address").fill(name);
  await page.getByLabel("Password", { exact: true }).fill(password);
  await page.getByRole("button", { name: "Sign in", exact: true }).click();
}

/** The pages of the administration by the areas of its menu. */
const AREAS = {
  "Accounts": ["Users", "Groups", "Aliases", "Contacts", "Rooms and equipment", "Mailing lists", "Group activity", "Shared mailboxes", "Public folders", "Retained mailboxes", "Mobile devices", "Outlook setup", "Global address list", "Migration"],
  "Mail flow": ["Domains", "DNS records", "Message tracking", "Address lookup", "Forwarding", "Removed messages", "Queue", "Deliverability", "Quarantine", "Allow and block lists", "Mail flow rules", "Spam and antivirus", "Mail collection", "Outbound mail", "SMTP relay", "Disclaimers", "Limits", "Retention", "Statistics"],
  "Archive": ["Archive search", "Rules and legal holds", "Volumes"],
  "Webmail": ["Appearance", "Sessions and images"],
  "Authentication": ["Directories", "Active Directory join", "Kerberos", "OpenID Connect", "Passwords", "Two-factor policy", "Client certificates", "Service accounts", "API tokens", "Access rules", "Admin access", "Failed sign-ins"],
  "System": ["Cluster", "Alerts", "Performance", "Background jobs", "Connections", "Services", "Newsgroups", "Updates", "Backup", "TLS certificate", "Networks and schedules", "Notice languages", "Log", "Audit log", "Support bundle", "Configuration", "All settings"],
};

/** Opens a page of the administration as people do: by the navigation tree. */
export async function go(page, name) {
  const menu = page.getByRole("navigation", { name: "Main menu" });
  const area = menu.getByRole("button", { name: Object.keys(AREAS).find((one) => AREAS[one].includes(name)), exact: true });
  if (page.viewportSize().width < 768) await page.getByRole("button", { name: "Menu" }).click();
  if ((await area.getAttribute("aria-expanded")) === "false") await area.click();
  await menu.getByRole("link", { name, exact: true }).click();
  await page.getByRole("heading", { name, level: 1 }).waitFor();
  await loaded(page);
}

/** A node with free ports writes where it listens into a file, anew when its services start. */
export async function servesAt(browser) {
  const client = await httpClient(browser);
  const url = () => `https://${JSON.parse(readFileSync(need("POSTHOUSE_SETUP_ADDRESSES"), "utf8")).admin}`;
  // the set-up pages, which are there for another moment, know no sessions
  const status = async () => (await client.get(`${url()}/api/v1/session`)).status();
  await expect.poll(() => status().catch(String), { message: "the node does not serve", timeout: 60_000, intervals: [200] }).toBe(401);
  return url();
}
