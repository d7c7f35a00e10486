// What the webmail loads, what it keeps in the browser, and what it does without the node. Needs admin with POSTHOUSE_PASSWORD.
import assert from "node:assert/strict";
import { after, before } from "node:test";
import { gzipSync } from "node:zlib";

import { launch, need } from "./browser.js";
import { ORDINARY } from "./letters.js";
import { newUser, newUsers } from "./new-users.js";
import { API, hold, interceptApi, preloaded, reader, until, URL } from "./reading.js";
import { expect, scenario } from "./scenario.js";
import { becomes } from "./waiting.js";

/** KB after gzip. */
const BUDGET = { script: 190, styles: 18, editor: 40, calendar: 80 };

let browser;
before(async () => { browser = await launch(["--ignore-certificate-errors"]); });
after(() => browser?.close());

const stored = (page) => page.evaluate(async () => ({
  databases: (await indexedDB.databases()).length, caches: (await caches.keys()).length, workers: (await navigator.serviceWorker.getRegistrations()).length, local: localStorage.length,
}));
const NOTHING = { databases: 0, caches: 0, workers: 0, local: 0 };

scenario("the inbox stands after three requests, and each part keeps to its budget", async (t) => {
  await newUser("anna");
  const anna = await reader(browser, "anna");
  const { page } = anna;
  await anna.put("inbox", { subject: "First", id: "first" }, { subject: "Re: First", answers: "first" });
  // whatever comes after the three gets no answer yet; the icon is not needed to read
  const first = [];
  let release;
  const released = new Promise((resolve) => (release = resolve));
  await page.route(({ pathname }) => !["/", "/icon.svg", "/icon-192.png", "/icon-512.png", "/manifest.webmanifest"].includes(pathname), async (route) => {
    if (first.length < 3) first.push(route.request());
    else await released;
    await route.fallback();
  });
  await anna.visit();
  await anna.row(/Re: First.*2 messages/).waitFor();
  await page.getByRole("link", { name: "Inbox, 2 unread" }).waitFor();
  assert.deepEqual(first.map((request) => request.resourceType()).sort(), ["fetch", "script", "stylesheet"]);
  release();

  const weigh = async (requests) => {
    const bodies = await Promise.all(requests.map(async (request) => (await request.response()).body()));
    return bodies.reduce((sum, body) => sum + gzipSync(body, { level: 9 }).length, 0) / 1000;
  };
  const ofType = (requests, type) => requests.filter((request) => request.resourceType() === type);
  const sizes = { script: await weigh(ofType(first, "script")), styles: await weigh(ofType(first, "stylesheet")) };
  const parts = { editor: [["c"], page.getByLabel("Subject", { exact: true })], calendar: [["g", "l"], anna.button("Today")] };
  for (const [name, [keys, sign]] of Object.entries(parts).reverse()) {
    await anna.visit();
    await preloaded(page);
    const later = [];
    const note = (request) => later.push(request);
    page.on("request", note);
    await anna.keys(...keys);
    await sign.waitFor();
    page.off("request", note);
    sizes[name] = await weigh(ofType(later, "script"));
  }
  t.diagnostic(JSON.stringify(sizes));
  for (const [name, most] of Object.entries(BUDGET)) assert.ok(sizes[name] > 0 && sizes[name] <= most, `${name}: ${sizes[name]} KB, at most ${most}`);
});

scenario("without a connection mail is read and sorted; signing off leaves nothing", async () => {
  await newUser("bob");
  const bob = await reader(browser, "bob", { serviceWorkers: "allow" });
  const { page, context } = bob;
  const [, note] = await bob.put("inbox", ORDINARY.receipt, { subject: "A note", text: "Kept for later" });
  await bob.visit();
  await until(() => page.evaluate(async () => {
    const name = (await caches.keys()).find((one) => one.startsWith("posthouse-mail-"));
    if (!name || (await (await caches.open(name)).keys()).length !== 2) return false;
    // The details of a message, such as its attachments, are stored after its body.
    const result = (request) => new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
    const database = await result(indexedDB.open(name));
    const details = await result(database.transaction("details").objectStore("details").count());
    database.close();
    return details === 2;
  }));

  bob.expected.push(/ERR_(INTERNET_DISCONNECTED|FAILED)/);
  await context.setOffline(true);
  await page.reload();
  await page.getByText("You are offline.").waitFor();
  await bob.row(/Your receipt/).click();
  // in its own colours, and under its own policy
  await becomes(() => bob.text().getByText("Thank you").evaluate((words) => getComputedStyle(words.closest("table")).backgroundColor), "rgb(255, 255, 255)");
  assert.match(await page.evaluate(async () => {
    const kept = await caches.match(document.querySelector("[data-active] iframe").src, { ignoreSearch: true, ignoreVary: true });
    return kept.headers.get("content-security-policy");
  }), /^sandbox .*default-src 'none'/);
  await bob.shown.getByText("Receipt 20417.pdf").waitFor();
  await bob.keys("k");
  await bob.text().getByText("Kept for later").waitFor();
  await bob.keys("#");
  await bob.row(/A note/).waitFor({ state: "detached" });
  await until(() => page.evaluate(async (id) => {
    const { name } = (await indexedDB.databases()).find((one) => one.name.startsWith("posthouse-mail-"));
    const result = (request) => new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
    const database = await result(indexedDB.open(name));
    const changes = await result(database.transaction("changes").objectStore("changes").getAll());
    database.close();
    return changes.some(({ ids, edit }) => ids.includes(id) && edit.folder);
  }, note));

  // the change outlives the page
  await page.goto(`${URL}/`);
  await until(async () => (await bob.subjects()).join() === ORDINARY.receipt.subject);
  await context.setOffline(false);
  await page.getByText("You are offline.").waitFor({ state: "detached" });
  await bob.isIn(note, "trash");
  await bob.put("inbox", { subject: "Back again" });
  await bob.row(/Back again/).waitFor();

  await bob.button("Account menu for Bob Example").click();
  await expect(page.getByRole("menuitem", { name: "Sign out" })).toBeVisible();
  await expect(page.getByRole("menuitem", { name: "Admin console" })).toHaveCount(0);
  await page.getByRole("menuitem", { name: "Sign out" }).click();
  await page.getByRole("heading", { name: "Sign in" }).waitFor();
  assert.deepEqual(await stored(page), NOTHING);
  assert.equal((await context.request.get(`${URL}/jmap/session`)).status(), 401);
});

scenario("a public computer keeps nothing; an ended sign-on and a new release are said", async () => {
  await newUser("chen");
  const chen = await reader(browser, "chen", { serviceWorkers: "allow", isPublic: true });
  const { page } = chen;
  const [id] = await chen.put("inbox", { subject: "Secret", isRead: true });
  await chen.visit();
  await until(() => page.evaluate(() => performance.getEntriesByType("resource").some(({ name }) => name.includes("/keep-"))));
  // The key is pressed before the session ends, because a background request can open the dialog, which then takes the key.
  const release = await hold(page, /Email\/set/);
  await chen.keys("e");
  await page.getByText("This folder is empty.").waitFor();
  await chen.context.clearCookies();
  release();
  const again = page.getByRole("dialog", { name: "Sign in again" });
  await again.waitFor();
  // The dialog sets the focus in a timer, which runs before this one.
  await page.evaluate(() => new Promise((resolve) => setTimeout(resolve)));
  await again.getByLabel("Password", { exact: true }).and(page.locator(":focus")).fill(need("POSTHOUSE_PASSWORD"));
  await expect(page.locator("main")).toHaveCSS("opacity", "0");
  await chen.keys("Enter");
  await again.waitFor({ state: "detached" });
  await chen.isIn(id, "archive");

  await interceptApi(page, async (route) => {
    const response = await route.fetch({ headers: await route.request().allHeaders() });
    await route.fulfill({ response, headers: { ...response.headers(), "x-posthouse-release": "another" } });
  });
  await page.getByRole("link", { name: "Archive" }).click();
  await page.getByText("A new version is available.").getByRole("button", { name: "Reload" }).waitFor();
  assert.deepEqual(await stored(page), NOTHING);
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

scenario("whoever comes next finds nothing of the last one, however the sign-on ended", async () => {
  await newUsers("bob", "chen");
  const chen = await reader(browser, "chen", { serviceWorkers: "allow" });
  const { page, context } = chen;
  const headers = { "x-posthouse-request": "1" };
  const keepsPage = () => page.evaluate(async () => !!(await caches.match("/", { ignoreVary: true })));
  const comeIn = async () => {
    await chen.signOn();
    await chen.visit();
    await until(keepsPage);
  };
  const isClosed = () => until(async () => (await stored(page)).workers === 0 && !(await keepsPage()));
  await chen.put("inbox", { subject: "Private", isRead: true });

  await comeIn();
  await context.clearCookies();
  // The first messages are preloaded, so only another folder is certain to need the server. A background request may open the dialog
  // first, and its overlay then covers the link.
  await page.getByRole("link", { name: "Sent" }).dispatchEvent("click");
  await page.getByRole("dialog", { name: "Sign in again" }).waitFor();
  await isClosed();

  await comeIn();
  await page.goto("about:blank");
  await context.clearCookies();
  await page.goto(`${URL}/`);
  await page.getByRole("heading", { name: "Sign in" }).waitFor();
  await isClosed();

  await comeIn();
  await page.goto(`${URL}/settings/account`);
  await chen.button("Sign out everywhere").click();
  await page.getByRole("dialog").getByRole("button", { name: "Sign out everywhere" }).click();
  await page.getByRole("heading", { name: "Sign in" }).waitFor();
  assert.deepEqual(await stored(page), NOTHING);

  // the tab is still open when somebody else signs on
  await comeIn();
  await chen.keys("c");
  const names = () => page.evaluate(async () => (await indexedDB.databases()).map(({ name }) => name));
  const drafts = await until(async () => (await names()).find((name) => name.startsWith("posthouse-drafts-")));
  await page.locator(".compose").getByRole("button", { name: "Save and close" }).click();
  await context.request.post(`${URL}/api/v1/session`, { headers, data: { name: "bob", password: need("POSTHOUSE_PASSWORD") } });
  await page.getByRole("link", { name: "Sent" }).dispatchEvent("click");
  await chen.button("Account menu for Bob Example").waitFor();
  await until(async () => !(await names()).includes(drafts));
});

scenario("the service worker shows push messages for new mail and reminders", async () => {
  await newUser("chen");
  const chen = await reader(browser, "chen", { serviceWorkers: "allow" });
  const { page, context } = chen;
  await chen.put("inbox", { subject: "Present" });
  await chen.visit();
  await until(() => page.evaluate(async () => (await navigator.serviceWorker.getRegistration())?.active?.state === "activated"));
  // A headless browser displays no notifications, so they are recorded.
  const worker = await until(() => context.serviceWorkers()[0]);
  await worker.evaluate(() => {
    globalThis.shown = [];
    globalThis.registration.showNotification = async (title, { data }) => void globalThis.shown.push(`${title} ${data}`);
  });
  const devtools = await context.newCDPSession(page);
  const registrations = [];
  devtools.on("ServiceWorker.workerRegistrationUpdated", (event) => registrations.push(...event.registrations));
  await devtools.send("ServiceWorker.enable");
  const { registrationId, scopeURL } = await until(() => registrations[0]);
  const time = "2026-03-02T09:00:00Z";
  for (const message of [
    { "@type": "NewEmail", count: 1, emails: [{ id: "e7", sender: "Carla", subject: "Offer" }] },
    { "@type": "NewEmail", accountId: "a2", accountName: "Support", count: 1, emails: [{ id: "e7", sender: "Erik", subject: "Order" }] },
    { "@type": "TaskAlert", accountId: "a1", taskId: "o3", details: { id: "o3", folderId: "f2", title: "Order paper", utcStart: null, triggeredAt: time } },
  ]) await devtools.send("ServiceWorker.deliverPushMessage", { origin: scopeURL, registrationId, data: JSON.stringify(message) });
  await until(() => worker.evaluate(() => globalThis.shown.length === 3));
  assert.deepEqual((await worker.evaluate(() => globalThis.shown)).sort(), ["Carla /mail/inbox/e7", "Order paper /tasks/a1-f2/o3", "Support: Erik /mail/a2/inbox/e7"]);
});

scenario("a message that arrives between a list and its headers is shown", async () => {
  await newUser("anna");
  const anna = await reader(browser, "anna");
  const { page } = anna;
  // The test takes the place of the tab that listens for push events, so that it decides when they arrive.
  await page.addInitScript(() => window === top && void navigator.locks.request("posthouse-news", () => new Promise(() => undefined)));
  await anna.put("inbox", { subject: "Present" });
  const first = page.waitForRequest(API);
  await anna.visit();
  await anna.row(/Present/).waitFor();
  const [[, { accountId }]] = (await first).postDataJSON().methodCalls;
  const push = () => page.evaluate((id) => new BroadcastChannel("posthouse-news").postMessage({ [id]: { Email: "changed" } }), accountId);

  let hasArrived = false;
  await interceptApi(page, async (route) => {
    if (hasArrived) return route.fallback();
    const request = route.request().postDataJSON();
    // An unknown state makes the page load the list again, and then the headers in a second request.
    for (const [method, args] of request.methodCalls) if (method === "Email/changes") args.sinceState = "unknown";
    // The preloading of a message also begins with Email/get, but it has no second call.
    if (request.methodCalls[0][0] === "Email/get" && request.methodCalls[1]?.[0] === "Thread/get") {
      hasArrived = true;
      await anna.put("inbox", { subject: "In between" });
    }
    await route.fallback({ postData: JSON.stringify(request) });
  });
  await anna.put("inbox", { subject: "Before the list" });
  await push();
  await anna.row(/Before the list/).waitFor();
  await push();
  await anna.row(/In between/).waitFor();
});
