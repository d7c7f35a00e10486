// The admin console and the admin API of the node at POSTHOUSE_URL.
import assert from "node:assert/strict";

import { request } from "playwright-core";

import { need, open } from "./browser.js";
import { defer } from "./scenario.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
const ADMIN = process.env.POSTHOUSE_ADMIN ?? "admin";

async function call(client, method, path, data) {
  const response = await client.fetch(`${URL}/api/v1${path}`, { method, data, headers: { "x-posthouse-request": "1" } });
  const text = await response.text();
  assert.ok(response.ok(), `${method} ${path}: ${response.status()} ${text}`);
  return text ? JSON.parse(text) : undefined;
}

async function signIn(client, name) {
  await call(client, "POST", "/session", { name, password: need("POSTHOUSE_PASSWORD") });
  return client;
}

let adminClient;

/** Calls the API as the administrator and returns the body. It has its own session, so it also works after a page has signed out. */
export async function api(method, path, data) {
  adminClient ??= request.newContext({ ignoreHTTPSErrors: true }).then((client) => signIn(client, ADMIN));
  return call(await adminClient, method, path, data);
}

/** Resets settings to their defaults when the scenario ends. */
export function resetAfterwards(...names) {
  for (const name of names) defer(() => api("PUT", `/settings/${name}`, { value: null }));
}

/** Changes a setting until the scenario ends. */
export async function overrideSetting(name, value) {
  resetAfterwards(name);
  await api("PUT", `/settings/${name}`, { value });
}

/** Returns a blank tab with a session. Signing in through the API is faster than the form. Other options go to the context. */
export async function signedIn(browser, { name = ADMIN, viewport, ...options } = {}) {
  const tab = await open(browser, URL, viewport, options);
  await signIn(tab.context.request, name);
  return tab;
}

/** Returns a tab that shows the console page at `path`, which has the heading `title`. Other options go to `signedIn`. */
export async function openConsole(browser, { path = "/", title = "Dashboard", ...options } = {}) {
  const tab = await signedIn(browser, options);
  await tab.page.goto(`${URL}/admin${path}`);
  await tab.page.getByRole("heading", { name: title, level: 1 }).waitFor();
  return tab;
}
