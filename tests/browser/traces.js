// Records what a scenario does in a browser context, and saves the record if the scenario fails.
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { setTimeout } from "node:timers/promises";

const TRACES = process.env.POSTHOUSE_TRACES ?? join(tmpdir(), "posthouse-traces");
const SAVE_TIMEOUT = 10_000;

/** Records actions and console messages. A screencast or DOM snapshots would slow down every passing run. */
export function startTrace(context) {
  return context.tracing.start({ screenshots: false, snapshots: process.env.POSTHOUSE_SNAPSHOTS === "1" });
}

/** A crashed or frozen page must neither hide the scenario's error nor prevent the other files from being saved. */
async function trySave(path, save) {
  const timeout = setTimeout(SAVE_TIMEOUT, "timed out", { ref: false });
  const problem = await Promise.race([save(path).then(() => undefined, String), timeout]);
  if (problem) console.error(`${path} was not saved: ${problem}`);
}

async function savePage(page, stem) {
  await trySave(`${stem}.html`, async (path) => writeFileSync(path, await page.content()));
  await trySave(`${stem}.txt`, async (path) => writeFileSync(path, `${page.url()}\n${await page.locator("body").ariaSnapshot()}\n`));
  await trySave(`${stem}.png`, (path) => page.screenshot({ path, caret: "initial" }));
}

/** Saves the trace of each context and the final state of each page in a new folder, and returns its path. */
export async function saveTraces(name, contexts) {
  mkdirSync(TRACES, { recursive: true });
  const title = `${basename(process.argv[1], ".test.js")} ${name}`.replace(/\W+/g, "-").slice(0, 80);
  const folder = mkdtempSync(join(TRACES, `${title}-`));
  for (const [index, context] of contexts.entries()) {
    const stem = join(folder, `context-${index + 1}`);
    await trySave(`${stem}-trace.zip`, (path) => context.tracing.stop({ path }));
    for (const [number, page] of context.pages().entries()) await savePage(page, `${stem}-page-${number + 1}`);
  }
  return folder;
}
