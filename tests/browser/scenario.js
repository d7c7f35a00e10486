// A scenario is a test that owns the browser contexts it opens, and that leaves a trace when it fails.
import assert from "node:assert/strict";
import { test } from "node:test";

import { expect as defaultExpect } from "playwright/test";

import { saveTraces, startTrace } from "./traces.js";

export const TIMEOUT = 20_000;

/** Playwright's assertions. Those on a locator or page and `expect.poll` wait for the expected state. */
export const expect = defaultExpect.configure({ timeout: TIMEOUT });

/** The state of the running scenario. The scenarios of a file run one at a time. */
let running;
const postponed = [];

/** Makes the running scenario, if there is one, responsible for `context`. It calls `check` at its end if the context is still open. */
export async function adopt(context, check = () => {}) {
  if (!running) return;
  const { checks } = running;
  checks.set(context, check);
  context.on("close", () => checks.delete(context));
  await startTrace(context);
}

/** Runs `cleanup` when the scenario ends, even if it fails. Cleanups run in reverse order, while the contexts are still open. */
export function defer(cleanup) {
  running.cleanups.unshift(cleanup);
}

/** Runs a part of a long scenario. A failure reports the name of the part. */
export async function step(name, body) {
  try {
    return await body();
  } catch (error) {
    running.t.diagnostic(`Failed step: ${name}`);
    throw error;
  }
}

async function run(t, body) {
  const checks = new Map();
  const cleanups = [];
  const errors = [];
  const attempt = (action) => Promise.resolve().then(action).catch((error) => errors.push(error));
  running = { t, checks, cleanups };
  await attempt(() => body(t));
  for (const check of checks.values()) await attempt(check);
  if (errors.length > 0) await attempt(async () => t.diagnostic(`Trace: ${await saveTraces(t.name, [...checks.keys()])}`));
  for (const cleanup of cleanups) await attempt(cleanup);
  for (const context of checks.keys()) await attempt(() => context.close());
  running = undefined;
  for (const error of errors.slice(1)) t.diagnostic(`Further error: ${error}`);
  if (errors.length > 0) throw errors[0];
}

/** Declares a scenario, with the arguments of `test` in `node:test`: `scenario(name, [options], body)`. */
export function scenario(name, ...rest) {
  const body = rest.pop();
  const declare = () => void test(name, rest[0], (t) => run(t, body));
  const order = process.env.POSTHOUSE_ORDER || "forward";
  assert.match(order, /^(forward|reverse)$/, "POSTHOUSE_ORDER must be forward or reverse");
  if (order === "forward") return declare();
  // Microtasks run after the file has declared all its scenarios.
  postponed.push(declare);
  queueMicrotask(() => postponed.pop()());
}
