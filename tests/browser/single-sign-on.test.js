// The conditions under which webmail tries single sign-on automatically, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const HOUR = 60 * 60 * 1000;

function storage() {
  const items = new Map();
  return { getItem: (key) => items.get(key) ?? null, setItem: (key, value) => items.set(key, value), removeItem: (key) => items.delete(key) };
}

const define = (name, value) => Object.defineProperty(globalThis, name, { value, configurable: true });

/** Loads the module as a new page does. */
function openPage(isOffice) {
  const content = JSON.stringify({ tickets: true, automatic_sign_on: isOffice });
  define("document", { documentElement: {}, querySelector: () => ({ content }) });
  return importSource("shared/ticket");
}

test("automatic attempts are made only in the office, and resume some hours after a failure", async (context) => {
  define("localStorage", storage());
  define("sessionStorage", storage());
  define("navigator", { onLine: true, language: "en", languages: ["en"] });
  define("fetch", () => Promise.resolve(Response.json({ status: 401, code: "unauthenticated", message: "no ticket" }, { status: 401 })));
  const home = await openPage(false);
  const office = await openPage(true);
  context.mock.timers.enable({ apis: ["Date"], now: Date.UTC(2027, 0, 4) });

  assert.equal(home.mayTryTicket(), false);
  await assert.rejects(home.byTicket(), { status: 401 });
  assert.equal(office.mayTryTicket(), true);

  await assert.rejects(office.byTicket(), { status: 401 });
  context.mock.timers.tick(11 * HOUR);
  assert.equal(office.mayTryTicket(), false);
  context.mock.timers.tick(HOUR);
  assert.equal(office.mayTryTicket(), true);

  // Earlier releases stored this value instead of a time.
  localStorage.setItem("posthouse-no-ticket", "1");
  assert.equal(office.mayTryTicket(), true);
  office.stayOff();
  assert.equal(office.mayTryTicket(), false);
});
