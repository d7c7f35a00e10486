// Measures, and is no test: from a key to what it shows, in an inbox of many messages. It starts a node of its own.
// Usage: node speed.js PROGRAM [MESSAGES [FOLDER]]
// FOLDER keeps the node's data, so that a later run can measure another program on the same mailbox without filling it again.
// With BENCH_MAILBOXES=3, the user also has a delegated and a shared mailbox open, each with as many messages.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { connect } from "node:tls";

import { launch } from "./browser.js";

const [program, messages = "100000", kept] = process.argv.slice(2);
const COUNT = Number(messages);
const MAILBOX_COUNT = process.env.BENCH_MAILBOXES ?? "1";
if (!/^[13]$/.test(MAILBOX_COUNT)) throw new Error("BENCH_MAILBOXES must be 1 or 3");
/** `inbox` is the name that anna's IMAP session uses. */
const MAILBOXES = [
  { kind: "own", user: "anna", inbox: "INBOX" },
  { kind: "delegated", user: "maria", inbox: "Shared/maria/INBOX" },
  { kind: "shared", user: "support", inbox: "Shared/support/INBOX" },
].slice(0, Number(MAILBOX_COUNT));
const HAS_OTHERS = MAILBOXES.length > 1;
const ROUNDS = 21;
/** Between two keys, as for somebody who skims. */
const SKIM = 500;
const PASSWORD = "Bench-Pass-2026-x";

let seed = 1;
const random = () => (seed = (seed * 48271) % 2147483647) / 2147483647;
const SYLLABLES = "ba de fi go ku la me ni po ru sa te vi wo zu an er il on us".split(" ");
const wordOf = (rank) => [...(rank + 400).toString(20)].map((digit) => SYLLABLES[parseInt(digit, 20)]).join("");
/** Of 50,000 words a few are in most messages, as in a language. */
const words = (count) => Array.from({ length: count }, () => wordOf(Math.floor(50_000 ** random()))).join(" ");

/** Every third is HTML, and every fourth answers the one before it. */
function message(number) {
  const first = number % 4 === 3 ? number - 1 : number;
  const lines = Array.from({ length: 20 }, () => words(12));
  const isHtml = number % 3 === 0;
  return [
    `From: Sender ${number % 900} <sender${number % 900}@paper.example>`, "To: anna@example.test", `Message-ID: <${number}@paper.example>`,
    ...(first < number ? [`References: <${first}@paper.example>`] : []), `Subject: ${first < number ? "Re: " : ""}Order ${first} ${wordOf(first % 5000)}`,
    `Content-Type: text/${isHtml ? "html" : "plain"}`, "", ...lines.map((line) => (isHtml ? `<p style="color:#333">${line}</p>` : line)), "",
  ].join("\r\n");
}

let stored = 0;

/** One of several connections: the node writes what they bring together. */
async function fill(address) {
  const socket = connect({ host: "127.0.0.1", port: Number(address.split(":").at(-1)), rejectUnauthorized: false });
  const lines = createInterface({ input: socket })[Symbol.asyncIterator]();
  async function command(text) {
    socket.write(`a ${text}\r\n`);
    for (;;) {
      const { value = "a BAD the node hung up" } = await lines.next();
      if (value.startsWith("a OK")) return;
      if (value.startsWith("a ")) throw new Error(value);
    }
  }
  await command(`LOGIN anna ${PASSWORD}`);
  while (stored < COUNT * MAILBOXES.length) {
    const { inbox } = MAILBOXES[stored % MAILBOXES.length];
    const number = Math.floor(stored++ / MAILBOXES.length);
    const [, day, month, year, time] = new Date(Date.now() - (COUNT - number) * 600_000).toUTCString().split(" ");
    const text = message(number);
    await command(`APPEND ${inbox} "${day}-${month}-${year} ${time} +0000" {${text.length}+}\r\n${text}`);
  }
  socket.destroy();
}

async function addOtherMailboxes() {
  const { api } = await import("./console.js");
  const { id } = await api("POST", "/users", { name: "maria", password: PASSWORD });
  await api("POST", `/users/${id}/folders/0/shares`, { who: "anna@example.test", access: "write" });
  await api("POST", "/shared-mailboxes", { name: "support", members: ["anna"] });
}

/** Expands every mailbox in the sidebar and makes its inbox a favourite. */
async function openAll(anna, mailboxes) {
  const favouriteFolders = await Promise.all(mailboxes.map(async ({ accountId, folder }) => ({ accountId, folderId: (await folder("inbox")).id })));
  const expandedSections = Object.fromEntries(mailboxes.map(({ accountId }) => [accountId, true]));
  await anna.call("Preferences/set", { update: { singleton: { favouriteFolders, expandedSections } } });
}

/** Runs in the page: milliseconds from the next key until `what` has become another, and the frame that shows it has been drawn. */
function watch(what) {
  const look = {
    message: () => {
      const all = [...document.querySelectorAll("[data-active] .mail-message")];
      return all.length > 0 && all.every((one) => one.querySelector('[data-state="shown"]')) && all.at(-1).dataset.email;
    },
    list: () => document.querySelector(".mail-row-subject") && document.querySelector(".mail-rows"),
    results: () => document.querySelector(".mail-chips") && document.querySelector(".mail-row-subject") && document.querySelector(".mail-rows"),
  }[what];
  const before = look();
  globalThis.measured = new Promise((resolve, reject) => addEventListener("keydown", ({ timeStamp }) => {
    setTimeout(() => reject(new Error(`no other ${what} after a minute`)), 60_000);
    const check = () => (look() && look() !== before ? setTimeout(() => resolve(performance.now() - timeStamp)) : requestAnimationFrame(check));
    requestAnimationFrame(check);
  }, { once: true, capture: true }));
}

/** Waits until the node has ended its background work, such as the examination of attachments: it then uses under a twentieth of a processor. */
async function waitUntilIdle() {
  const ticks = () => readFileSync(`/proc/${node.pid}/stat`, "utf8").split(") ")[1].split(" ").slice(11, 13).reduce((sum, one) => sum + Number(one), 0);
  for (let before = -Infinity; ticks() - before > 15; await pause(3000)) before = ticks();
}

async function measure(browser) {
  const { reader, URL } = await import("./reading.js");
  const { connectMailbox } = await import("./mailboxes.js");
  const anna = await reader(browser, "anna", { isPublic: true });
  const { page } = anna;
  page.setDefaultTimeout(600_000);
  const begun = Date.now();
  const mailboxes = await Promise.all(MAILBOXES.map((mailbox) => connectMailbox(anna, mailbox)));
  for (const { call, folder } of mailboxes) {
    const numbered = async () => (await folder("inbox")).totalEmails + (await folder("archive")).totalEmails;
    while ((await numbered()) < COUNT || (await call("Email/query", { filter: { text: "order" }, limit: 1 })).isIncomplete) await pause(1000);
  }
  if (HAS_OTHERS) await openAll(anna, mailboxes);
  await waitUntilIdle();
  console.error(`numbered and indexed after another ${Math.round((Date.now() - begun) / 1000)} s`);
  const times = {};
  const note = (name, time) => (times[name] ??= []).push(time);
  async function timed(name, key, what = "message") {
    await pause(SKIM);
    await page.evaluate(watch, what);
    await page.keyboard.press(key);
    note(name, await page.evaluate(() => globalThis.measured));
  }
  await page.addInitScript(() => new MutationObserver(() => (globalThis.stood ??= document.querySelector(".mail-row-subject") ? performance.now() : undefined))
    .observe(document, { childList: true, subtree: true }));
  async function search(prefix, offset = 0) {
    for (const [name, rank] of [["search, a rare word", 400], ["search, a word of most messages", 1]]) {
      for (let round = 0; round < ROUNDS; round++) {
        const word = wordOf(rank + offset + round);
        await page.getByRole("searchbox").fill(word.slice(0, -1));
        await pause(SKIM);
        await timed(prefix + name, word.at(-1), "results");
      }
    }
  }
  for (const { kind, accountId } of mailboxes) {
    const prefix = HAS_OTHERS ? `${kind}: ` : "";
    for (let round = 0; round < 5; round++) {
      await page.goto(kind === "own" ? URL : `${URL}/mail/${accountId}/inbox`);
      await anna.list.getByRole("row").first().waitFor();
      note(`${prefix}the inbox, from asking for the page`, await page.evaluate(() => globalThis.stood));
    }
    for (let round = 0; round < ROUNDS; round++) {
      await timed(`${prefix}open a message`, "o");
      await anna.keys("u", "j");
    }
    await anna.keys("o");
    for (let round = 0; round < ROUNDS; round++) await timed(`${prefix}next conversation`, "j");
    for (let round = 0; round < ROUNDS; round++) await timed(`${prefix}archive, and show the next`, "e");
    await search(prefix);
  }
  if (HAS_OTHERS) {
    await anna.button("All mailboxes").click();
    // The server may have cached the results for the earlier words.
    await search("all mailboxes: ", ROUNDS);
    // After a reload, the list of the other inbox is not cached.
    for (let round = 0; round < 6; round++) {
      await anna.visit();
      await page.getByRole("list", { name: "Favourites" }).getByRole("link", { name: round % 2 ? /support/ : /maria/ }).focus();
      await timed("switch to another inbox", "Enter", "list");
    }
  }
  console.log(`\nWebmail in Chromium, ${COUNT.toLocaleString("en")} messages in ${HAS_OTHERS ? "each of three inboxes" : "the inbox"}\n\n| from the key until it is drawn | median, ms | slowest, ms |\n| --- | ---: | ---: |`);
  for (const [name, all] of Object.entries(times)) {
    all.sort((a, b) => a - b);
    console.log(`| ${name} | ${all[all.length >> 1].toFixed(0)} | ${all.at(-1).toFixed(0)} |`);
  }
}

const folder = kept ?? mkdtempSync(join(tmpdir(), "posthouse-speed-"));
const [answers, data] = [join(folder, "answers.toml"), join(folder, "data")];
const user = (section, name) => `${section}\nname = '${name}'\npassword = '${PASSWORD}'\n`;
writeFileSync(answers, `host = 'mail.example.test'\ndomain = 'example.test'\n${user("[administrator]", "admin")}${user("[[users]]", "anna")}`, { mode: 0o600 });
const file = join(data, "addresses.json");
const isFilled = existsSync(data);
if (isFilled) stored = COUNT * MAILBOXES.length;
rmSync(file, { force: true });
const node = spawn(program, ["run", "--data", data, "--listen", "free", "--answers", answers], { stdio: "ignore" });
const ended = once(node, "exit");
let browser;
try {
  while (!existsSync(file) || !readFileSync(file, "utf8").includes("imaps")) {
    if (node.exitCode !== null) throw new Error("the node has ended");
    await pause(100);
  }
  const ports = JSON.parse(readFileSync(file, "utf8"));
  Object.assign(process.env, { POSTHOUSE_URL: `https://${ports.https}`, POSTHOUSE_PASSWORD: PASSWORD });
  if (HAS_OTHERS && !isFilled) await addOtherMailboxes();
  const begun = Date.now();
  await Promise.all(Array.from({ length: 12 }, () => fill(ports.imaps)));
  console.error(`${stored} messages stored in ${Math.round((Date.now() - begun) / 1000)} s`);
  await measure((browser = await launch()));
} finally {
  await browser?.close();
  node.kill();
  await ended;
  if (!kept) rmSync(folder, { recursive: true });
}
