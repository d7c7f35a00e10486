// For the tests of reading: somebody who is signed on, mail put into their folders, and the parts of the page.
import assert from "node:assert/strict";
import { connect } from "node:net";
import { createInterface } from "node:readline";

import { DESK, need, open } from "./browser.js";

export const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
export const API = `${URL}/jmap/api`;
const USING = ["core", "mail", "submission", "calendars", "principals"].map((name) => `urn:ietf:params:jmap:${name}`).concat("urn:posthouse:jmap");
const headers = { "x-posthouse-request": "1" };

let count = 0;
const encoded = (text) => (/^[ -~]*$/.test(text) ? text : `=?utf-8?B?${Buffer.from(text).toString("base64")}?=`);
const base64 = (bytes) => Buffer.from(bytes).toString("base64").replace(/.{76}/g, "$&\r\n");

/** A message. `files`: `{ name, type, bytes, cid }`; `more`: further lines of its header; `mime`: the content, from its Content-Type field on. */
export function letter({ subject, name = "Carla Weiss", from = "carla@paper.example", to = "anna@example.test", id, answers, text = "Hello.", html, files = [], more = [], mime, date = new Date().toUTCString() }) {
  const part = (type, bytes, lines = []) => [`Content-Type: ${type}`, "Content-Transfer-Encoding: base64", ...lines, "", base64(bytes)].join("\r\n");
  const body = part(`text/${html ? "html" : "plain"}; charset=utf-8`, html ?? text);
  const attached = files.map(({ name, type, bytes, cid }) => part(type, bytes, [
    `Content-Disposition: attachment; filename*=utf-8''${encodeURIComponent(name).replace(/['()*]/g, (one) => `%${one.charCodeAt(0).toString(16)}`)}`,
    ...(cid ? [`Content-ID: <${cid}>`] : []),
  ]));
  const shown = /^[\w ]*$/.test(name) ? name : `=?utf-8?B?${Buffer.from(name).toString("base64")}?=`;
  return [
    ...more, `From: ${shown} <${from}>`, `To: ${to}`, `Subject: ${encoded(subject)}`, `Date: ${date}`, `Message-ID: <${id ?? `m${++count}`}@paper.example>`,
    ...(answers ? [`In-Reply-To: <${answers}@paper.example>`, `References: <${answers}@paper.example>`] : []), "MIME-Version: 1.0",
    mime ?? (files.length === 0 ? body : `Content-Type: multipart/mixed; boundary=cut\r\n\r\n${[body, ...attached].map((one) => `--cut\r\n${one}\r\n`).join("")}--cut--`), "",
  ].join("\r\n");
}

/** Delivers a message at POSTHOUSE_SMTP. It takes the arguments of `letter`. */
export async function deliver(message, recipient = "anna@example.test") {
  const [host, port] = need("POSTHOUSE_SMTP").split(":");
  const socket = connect(Number(port), host);
  const commands = ["HELO paper.example", `MAIL FROM:<${message.from ?? "carla@paper.example"}>`, `RCPT TO:<${recipient}>`, "DATA", `${letter(message)}.`];
  try {
    for await (const reply of createInterface({ input: socket })) {
      assert.match(reply, /^[23]/);
      if (commands.length === 0) break;
      socket.write(`${commands.shift()}\r\n`);
    }
  } finally {
    socket.destroy();
  }
}

export async function until(look) {
  for (const deadline = Date.now() + 30_000; ; await new Promise((resolve) => setTimeout(resolve, 50))) {
    const found = await look();
    if (found) return found;
    assert.ok(Date.now() < deadline, `never: ${look}`);
  }
}
/** Waits for the scripts that the first screen loads in the background. */
export const preloaded = (page) => until(() => page.evaluate(() => {
  const resources = performance.getEntriesByType("resource");
  return ["keep", "bar", "conversation", "menus"].every((part) => resources.some(({ name }) => name.includes(`/${part}-`)));
}));


/** Reads and fills a mailbox over JMAP, with the session of a browser context. */
export function mailboxClient(context, accountId = "me", url = URL) {
  let clock = Date.now() - 6 * 3600_000;

  async function call(method, args) {
    const answer = await context.request.post(`${url}/jmap/api`, { headers, data: { using: USING, methodCalls: [[method, { accountId, ...args }, "0"]] } });
    const [kind, result] = (await answer.json()).methodResponses[0];
    assert.ok(kind !== "error" && !result.notCreated && !result.notUpdated && !result.notDestroyed, JSON.stringify(result));
    return result;
  }
  const folders = async () => (await call("Mailbox/get", {})).list;
  /** By role or name. */
  const folder = async (which) => (await folders()).find(({ role, name }) => role === which || name === which);

  /** Puts letters into a folder, the last one the newest, and returns their ids. The folder is made if it is not there. */
  async function put(which, ...letters) {
    const id = (await folder(which))?.id ?? (await call("Mailbox/set", { create: { made: { name: which } } })).created.made.id;
    const emails = {};
    for (const [at, { isRead, receivedAt: time, ...one }] of letters.entries()) {
      const upload = await context.request.post(`${url}/jmap/upload/${accountId}`, { headers: { ...headers, "content-type": "message/rfc822" }, data: Buffer.from(letter(one)) });
      const receivedAt = new Date(time ?? (clock += 60_000)).toISOString().replace(/\.\d+/, "");
      emails[`k${String(at).padStart(3, "0")}`] = { blobId: (await upload.json()).blobId, mailboxIds: { [id]: true }, keywords: isRead ? { $seen: true } : {}, receivedAt };
    }
    const { created } = await call("Email/import", { emails });
    return Object.keys(emails).map((key) => created[key].id);
  }
  const email = async (id) => (await call("Email/get", { ids: [id], properties: ["mailboxIds", "keywords"] })).list[0];
  return { call, folder, put, email };
}

/** A tab of somebody who is signed on and has not opened the pages yet. */
export async function reader(browser, name, { viewport = DESK, isPublic, url = URL, ...options } = {}) {
  const tab = await open(browser, url, viewport, { locale: "en-GB", ...options });
  const { page, context } = tab;
  const signOn = async () => {
    const answer = await context.request.post(`${url}/api/v1/session`, { headers, data: { name, password: need("POSTHOUSE_PASSWORD"), public: isPublic } });
    assert.equal(answer.status(), 200, await answer.text());
  };
  await signOn();
  const { call, folder, put, email } = mailboxClient(context, "me", url);
  const list = page.getByRole("grid");
  const shown = page.locator(".mail-conversation[data-active]");
  return {
    ...tab, call, folder, put, email, signOn, list, shown,
    row: (name) => list.getByRole("row", { name }),
    subjects: () => list.locator(".mail-row-subject").allInnerTexts(),
    /** Of the last message that is unfolded. */
    text: () => shown.locator('.mail-frame[data-state="shown"] iframe').last().contentFrame(),
    heading: (name) => shown.getByRole("heading", { name, level: 2 }),
    button: (name) => page.getByRole("button", { name, exact: true }).filter({ visible: true }),
    notice: (text) => page.locator(".shell-notice", { hasText: text }),
    async keys(...keys) {
      for (const key of keys) await page.keyboard.press(key);
    },
    /** Waits until the node has the message there. */
    async isIn(id, which) {
      const wanted = (await until(() => folder(which))).id;
      await until(async () => (await email(id)).mailboxIds[wanted]);
    },
    async visit(which = "inbox") {
      await page.goto(which === "inbox" ? `${url}/` : `${url}/mail/${(await folder(which)).id}`);
      await list.getByRole("row").first().waitFor();
    },
  };
}

/** Routes JMAP requests and waits until that is in effect. A busy page can handle a key, and send its request, before it has learnt of its first route. */
export async function interceptApi(page, handler) {
  await page.route(API, handler);
  if (!page.url().startsWith(URL)) return;
  const probe = `${URL}/icon.svg?probe`;
  await page.route(probe, (route) => route.fulfill({ status: 202 }), { times: 1 });
  await until(() => page.evaluate(async (address) => (await fetch(address, { cache: "no-store" })).status === 202, probe));
}

/** Lets what `pattern` finds in requests of the API wait until the result is called; with an answer, that is given in the node's place. */
export async function hold(page, pattern) {
  let release;
  const released = new Promise((resolve) => (release = resolve));
  const handler = async (route) => {
    if (!pattern.test(route.request().postData())) return route.fallback();
    const answer = await released;
    return answer ? route.fulfill({ json: { methodResponses: [answer], sessionState: "" } }) : route.fallback();
  };
  await interceptApi(page, handler);
  return release;
}
