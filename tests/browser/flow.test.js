// The smart host, message tracking and the queue: finding a lost message, and cleaning up after a compromised account.
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";

import { assertAccessible, assertFits, DESK, finish, go, launch, loaded, need, open, PHONE, shot, signOn } from "./browser.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
/** This is more than one page of the list and more than one batch of the API. */
const SPAM_COUNT = 120;

let browser, tab, page;
const smartHost = createServer((socket) => socket.on("error", () => {}).end("421 4.3.2 closed for maintenance\r\n"));

before(async () => {
  await once(smartHost.listen(0, "127.0.0.1"), "listening");
  browser = await launch();
  tab = await open(browser, URL);
  page = tab.page;
  await signOn(page, URL, "admin", need("POSTHOUSE_PASSWORD"));
  await page.getByRole("heading", { name: "Dashboard", level: 1 }).waitFor();
});

after(async () => {
  try {
    await finish(tab);
  } finally {
    smartHost.close();
    await browser?.close();
  }
});

async function api(method, path, data) {
  const response = await page.request.fetch(`${URL}/api/v1${path}`, { method, data, headers: { "X-Posthouse-Request": "1" } });
  assert.ok(response.ok(), `${method} ${path}: ${await response.text()}`);
  return response.status() === 204 ? null : response.json();
}

/** Waits for a state that the node reaches in the background. */
async function eventually(isReached) {
  for (const deadline = Date.now() + 20_000; !(await isReached()); ) {
    assert.ok(Date.now() < deadline, `timed out: ${isReached}`);
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}

/** Sends one message over SMTP and returns the final reply. */
async function send(from, to, subject) {
  const socket = connect(Number(need("POSTHOUSE_SMTP")), "127.0.0.1");
  const lines = createInterface({ input: socket })[Symbol.asyncIterator]();
  const message = `From: ${from}\r\nSubject: =?utf-8?b?${Buffer.from(subject).toString("base64")}?=\r\n\r\nHello\r\n.`;
  let reply = (await lines.next()).value;
  for (const command of ["HELO client.test", `MAIL FROM:<${from}>`, `RCPT TO:<${to}>`, "DATA", message]) {
    assert.match(reply, /^[23]/);
    socket.write(`${command}\r\n`);
    reply = (await lines.next()).value;
  }
  socket.end("QUIT\r\n");
  return reply;
}

async function search(text) {
  await page.getByRole("searchbox", { name: /^Sender, recipient/ }).fill(text);
  await page.getByRole("main").getByRole("button", { name: "Search", exact: true }).click();
}

/** Checks the current view on a desktop and on a phone. */
async function inspect(name) {
  await loaded(page);
  await assertAccessible(page);
  await shot(page, `flow-${name}`);
  await page.setViewportSize(PHONE);
  // The phone layout is complete when cards have replaced the table and the menu has slid away.
  await page.waitForFunction(() => !document.querySelector("main table") && document.querySelector("main h1").getBoundingClientRect().left < 32);
  await assertFits(page);
  await shot(page, `flow-${name}-phone`);
  await page.setViewportSize(DESK);
}

const button = (name) => page.getByRole("button", { name, exact: true });
const closeDialog = () => page.getByRole("dialog").getByRole("button", { name: "Close", exact: true }).last().click();

test("a smart host is saved and tested", async () => {
  await go(page, "Outbound mail");
  // The first form is the smart host for all domains.
  await page.getByRole("textbox", { name: "Server" }).first().fill("127.0.0.1");
  await page.getByLabel("Port", { exact: true }).first().fill(String(smartHost.address().port));
  await page.getByRole("combobox", { name: "Encryption" }).click();
  await page.getByRole("option", { name: /^None \(local/ }).click();
  await button("Save").first().click();
  await page.getByLabel("External test recipient").fill("carla@honest.test");
  await page.getByText("Saved", { exact: true }).waitFor();
  await button("Test connection").click();
  await page.getByText("The test failed").waitFor();
  assert.match(await page.getByLabel("SMTP transcript").innerText(), /closed for maintenance/);
  await assertAccessible(page);
});

test("a message is found by any part of an address or subject, within a date range", async () => {
  assert.match(await send("carla@honest.test", "anna@example.test", "Grüße aus Köln"), /^250/);
  assert.match(await send("shop@other.test", "bob@example.test", "100% off"), /^250/);
  await eventually(async () => (await api("GET", "/messages?text=other.test")).items.length > 0);
  await go(page, "Message tracking");
  await inspect("tracking");
  const [greeting, offer] = ["Grüße aus Köln", "100% off"];
  for (const [text, found, other] of [["HONEST.test", greeting, offer], ["%", offer, greeting], ["KÖLN", greeting, offer], ["bob", offer, greeting], ["ann", greeting, offer]]) {
    await search(text);
    await button(found).waitFor();
    assert.equal(await button(other).count(), 0, text);
  }
  await page.getByLabel("End date").fill("2020-01-31");
  await page.getByText("No tracked message matches this search.").waitFor();
  await page.getByLabel("Start date").fill("2020-02-01");
  await page.getByText("The end date is before the start date.").waitFor();
  await page.getByLabel("End date").fill("");
  await button(greeting).waitFor();
});

test("tracking explains why an allow list entry was ignored", async () => {
  await api("PUT", "/settings/smtp.trusted_networks", { value: "127.0.0.1" });
  await api("PUT", "/senders", { allow: ["news@shop.test"], block: ["shop.test"] });
  assert.match(await send("news@shop.test", "anna@example.test", "Newsletter"), /^550/);
  await eventually(async () => (await api("GET", "/messages?text=newsletter")).items.length > 0);
  await search("newsl");
  await button("Newsletter").click();
  await page.getByRole("dialog").getByText("The sender is on the allow list, but the entry was ignored").waitFor();
  await inspect("ignored-entry");
  await closeDialog();
});

test("selected messages are retried, and all matches of a search are deleted from the queue", async () => {
  const queue = () => api("GET", "/queue?limit=1000");
  await api("PUT", "/settings/smtp.relay_networks", { value: "127.0.0.1" });
  assert.match(await send("anna@example.test", "carla@honest.test", "Angebot für März"), /^250/);
  await eventually(async () => (await queue())[0].recipients[0].last_error);
  for (let number = 0; number < SPAM_COUNT; number += 1) {
    assert.match(await send("bob@example.test", `victim${number}@far.test`, `You have won ${number}`), /^250/);
  }
  await go(page, "Queue");
  await page.getByRole("row", { name: /Angebot für März/ }).getByText("closed for maintenance").waitFor();

  await search("FÜR MÄRZ");
  await button("Select 1 message").waitFor();
  await page.getByRole("checkbox", { name: "Select Angebot für März" }).check();
  await inspect("queue");
  const [{ due }] = await queue();
  await button("Retry selected").click();
  await inspect("queue-confirm");
  await button("Retry now").click();
  await page.getByText("A retry was scheduled for 1 message.").waitFor();
  assert.notEqual((await queue())[0].due, due);
  await inspect("queue-result");
  await closeDialog();

  await search("bob@");
  await button(`Select all ${SPAM_COUNT} messages`).click();
  await button("Delete selected").click();
  await button("Cancel").click();
  assert.equal((await queue()).length, SPAM_COUNT + 1);
  await button("Delete selected").click();
  await page.getByRole("dialog", { name: `Delete ${SPAM_COUNT} messages?` }).waitFor();
  // A message that arrives after the selection was made must survive.
  assert.match(await send("bob@example.test", "carla@honest.test", "Sorry"), /^250/);
  await button("Delete").click();
  await page.getByText(`${SPAM_COUNT} messages were deleted.`).waitFor();
  assert.deepEqual((await queue()).map((entry) => entry.sender), ["anna@example.test", "bob@example.test"]);
  await closeDialog();
  await button("Sorry").click();
  await inspect("queue-message");
});

test("the queue is held, gets a sending window and is flushed", async () => {
  const waiting = async () => (await api("GET", "/queue")).at(-1).recipients[0];
  await api("PUT", "/schedules/never", { times: "1999-12-31" });
  await closeDialog();
  await button("Hold the queue").click();
  await page.getByText("The queue is on hold").waitFor();
  assert.match(await send("anna@example.test", "carla@honest.test", "Held"), /^250/);
  await search("Held");
  await page.getByRole("row", { name: /Held/ }).getByText("outbound mail is on hold").waitFor();
  await inspect("queue-held");

  await button("Sending window").click();
  await page.getByRole("dialog").getByLabel("Schedule").selectOption("never");
  await page.getByRole("dialog").getByRole("button", { name: "Save" }).click();
  await page.getByRole("dialog").waitFor({ state: "hidden" });
  await button("Release the queue").click();
  await page.getByRole("row", { name: /Held/ }).getByText("waiting for the sending window").waitFor();
  assert.equal((await waiting()).attempts, 0);
  await button("Send waiting mail now").click();
  await eventually(async () => (await waiting()).attempts > 0);

  await go(page, "Outbound mail");
  await button("Forwarding options").click();
  await page.getByLabel("When to forward mail").selectOption("etrn");
  await inspect("forwarding");
  await page.getByRole("dialog").getByRole("button", { name: "Save" }).click();
  await page.getByText("Mail is forwarded only after ETRN.").waitFor();
});
