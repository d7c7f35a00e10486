// What the tests of calendar, contacts, tasks and notes share: somebody who is signed on, and the same data as a phone gets at it.
import assert from "node:assert/strict";

import { assertAccessible, DESK, need } from "./browser.js";
import { reader } from "./reading.js";

export const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
const PASSWORD = need("POSTHOUSE_PASSWORD");
const USING = ["core", "mail", "calendars", "contacts", "principals"].map((name) => `urn:ietf:params:jmap:${name}`).concat("urn:posthouse:jmap");

/** If any of this became markup, the page policy or a request elsewhere would fail the test. */
export const HOSTILE = '<img src="https://stranger.invalid/x" onerror="alert(1)"><script>alert(2)</script>';

/** The date of a Monday that is more than a week away, and near enough to book a room. */
export function futureMonday() {
  const date = new Date();
  date.setUTCDate(date.getUTCDate() + 15 - date.getUTCDay());
  return date.toISOString().slice(0, 10);
}

/** Signs in and opens `path`. With `path: null`, the page stays blank. */
export async function person(browser, name, timezoneId, { viewport = DESK, path = "/" } = {}) {
  const tab = await reader(browser, name, { viewport, timezoneId });
  const { page, context } = tab;
  page.on("dialog", (dialog) => {
    if (dialog.type() !== "beforeunload") tab.complaints.push(`a dialog says ${dialog.message()}`);
    void dialog.accept();
  });
  if (path) {
    await page.goto(URL + path);
    await page.getByRole("navigation", { name: "Areas" }).waitFor();
  }

  async function jmap(method, args) {
    const data = { using: USING, methodCalls: [[method, { accountId: "me", ...args }, "0"]] };
    const response = await context.request.post(`${URL}/jmap/api`, { data, headers: { "X-Posthouse-Request": "1" }, timeout: 120_000 });
    const [[answered, answer]] = (await response.json()).methodResponses;
    assert.ok(answered === method && !answer.notCreated && !answer.notUpdated && !answer.notDestroyed, JSON.stringify(answer));
    return answer;
  }
  const find = async (type, filter) => (await jmap(`${type}/get`, { ids: (await jmap(`${type}/query`, { filter })).ids })).list;
  const folders = async (type) => (await jmap(`${type}/get`, { ids: null })).list;

  /** Reads or writes a file of the first calendar (`cal`) or address book (`card`). */
  async function dav(kind, file, lines) {
    const { id } = await (await context.request.get(`${URL}/api/v1/session`)).json();
    const headers = { Authorization: `Basic ${btoa(`${name}:${PASSWORD}`)}`, "Content-Type": kind === "cal" ? "text/calendar" : "text/vcard" };
    const address = `${URL}/dav/${kind}/${id}/${kind === "cal" ? "calendar" : "contacts"}/${file}`;
    const response = await context.request.fetch(address, { method: lines ? "PUT" : "GET", headers, data: lines && `${lines.join("\r\n")}\r\n` });
    assert.ok(response.ok(), `${response.status()} ${await response.text()}`);
    return (await response.text()).replace(/\r\n[ \t]/g, "");
  }

  /** Goes there without loading the pages anew. */
  const go = (path) => page.evaluate((to) => history.pushState(history.state, "", to), path);

  /** Does something that is answered by a notice, and waits for that. */
  async function told(text, action) {
    await clear();
    await action();
    await page.locator(".shell-notice").filter({ hasText: text }).waitFor();
  }
  const clear = () => page.getByRole("button", { name: "Dismiss" }).evaluateAll((all) => all.forEach((button) => button.click()));

  const button = (name, within = page) => within.getByRole("button", { name, exact: true });
  return { ...tab, jmap, find, folders, dav, go, told, clear, button, dialog: page.getByRole("dialog") };
}

export async function assertAccessibleInBoth(page) {
  for (const colorScheme of ["dark", "light"]) {
    await page.emulateMedia({ colorScheme });
    await page.locator(`html[data-mantine-color-scheme="${colorScheme}"]`).waitFor({ state: "attached" });
    await assertAccessible(page);
  }
}
