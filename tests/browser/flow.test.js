// The smart host, message tracking and the queue: finding a lost message, and cleaning up after a compromised account.
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { createInterface } from "node:readline";
import { after, before } from "node:test";

import { assertAccessible, assertFits, DESK, go, launch, loaded, need, PHONE, shot } from "./browser.js";
import { api, openConsole, overrideSetting } from "./console.js";
import { defer, expect, scenario } from "./scenario.js";

/** This is more than one page of the list and more than one batch of the API. */
const SPAM_COUNT = 120;

let browser;
/** The page of the running scenario. */
let page;
before(async () => { browser = await launch(); });
after(async () => { await browser?.close(); });

const queue = () => api("GET", "/queue?limit=1000");
const tracked = (text) => expect.poll(async () => (await api("GET", `/messages?text=${text}`)).items).not.toHaveLength(0);

/** Starts a smart host that defers all mail, and returns its port. The queue is emptied before the node stops using it. */
async function startSmartHost() {
  const server = createServer((socket) => socket.on("error", () => {}).end("421 4.3.2 closed for maintenance\r\n"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  defer(() => server.close());
  defer(async () => {
    for (const { id } of await queue()) await api("DELETE", `/queue/${id}`);
    await api("PUT", "/relay", { host: "" });
  });
  return server.address().port;
}

/** Lets the scenario send mail to other domains, which then stays in the queue. */
async function allowRelaying() {
  await api("PUT", "/relay", { host: "127.0.0.1", port: await startSmartHost(), tls: "none" });
  await overrideSetting("smtp.relay_networks", "127.0.0.1");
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

scenario("a smart host is saved and tested", async () => {
  ({ page } = await openConsole(browser));
  const port = await startSmartHost();
  await go(page, "Outbound mail");
  // The first form is the smart host for all domains.
  await page.getByRole("textbox", { name: "Server" }).first().fill("127.0.0.1");
  await page.getByLabel("Port", { exact: true }).first().fill(String(port));
  await page.getByRole("combobox", { name: "Encryption" }).click();
  await page.getByRole("option", { name: /^None \(local/ }).click();
  await button("Save").click();
  await page.getByText("All changes have been saved.").waitFor();
  await page.getByLabel("External test recipient").fill("carla@honest.test");
  await button("Test connection").click();
  await page.getByText("The test failed").waitFor();
  await expect(page.getByLabel("SMTP transcript")).toHaveText(/closed for maintenance/, { useInnerText: true });
  await assertAccessible(page);
});

scenario("a message is found by any part of an address or subject, within a date range", async () => {
  ({ page } = await openConsole(browser));
  assert.match(await send("carla@honest.test", "anna@example.test", "Grüße aus Köln"), /^250/);
  assert.match(await send("shop@other.test", "bob@example.test", "100% off"), /^250/);
  await tracked("other.test");
  await go(page, "Message tracking");
  await inspect("tracking");
  const [greeting, offer] = ["Grüße aus Köln", "100% off"];
  for (const [text, found, other] of [["HONEST.test", greeting, offer], ["%", offer, greeting], ["KÖLN", greeting, offer], ["bob", offer, greeting], ["ann", greeting, offer]]) {
    await search(text);
    await button(found).waitFor();
    await expect(button(other), text).toHaveCount(0);
  }
  await page.getByLabel("End date").fill("2020-01-31");
  await page.getByText("No tracked message matches this search.").waitFor();
  await page.getByLabel("Start date").fill("2020-02-01");
  await page.getByText("The end date is before the start date.").waitFor();
  await page.getByLabel("End date").fill("");
  await button(greeting).waitFor();
});

scenario("tracking explains why an allow list entry was ignored", async () => {
  await overrideSetting("smtp.trusted_networks", "127.0.0.1");
  defer(() => api("PUT", "/senders", { allow: [], block: [] }));
  await api("PUT", "/senders", { allow: ["news@shop.test"], block: ["shop.test"] });
  assert.match(await send("news@shop.test", "anna@example.test", "Newsletter"), /^550/);
  await tracked("newsletter");
  ({ page } = await openConsole(browser, { path: "/messages", title: "Message tracking" }));
  await search("newsl");
  await button("Newsletter").click();
  await page.getByRole("dialog").getByText("The sender is on the allow list, but the entry was ignored").waitFor();
  await inspect("ignored-entry");
  await closeDialog();
});

scenario("selected messages are retried, and all matches of a search are deleted from the queue", async () => {
  ({ page } = await openConsole(browser));
  await allowRelaying();
  assert.match(await send("anna@example.test", "carla@honest.test", "Angebot für März"), /^250/);
  await expect.poll(async () => (await queue())[0]?.recipients[0].last_error).toBeTruthy();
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
  await expect.poll(async () => (await queue())[0].due).not.toBe(due);
  await inspect("queue-result");
  await closeDialog();

  await search("bob@");
  await button(`Select all ${SPAM_COUNT} messages`).click();
  await button("Delete selected").click();
  await button("Cancel").click();
  await page.getByRole("dialog").waitFor({ state: "hidden" });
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

scenario("the queue is held, gets a sending window and is flushed", async () => {
  const waiting = async () => (await api("GET", "/queue")).at(-1).recipients[0];
  await api("PUT", "/schedules/never", { times: "1999-12-31" });
  await allowRelaying();
  const [domain] = await api("GET", "/domains");
  defer(() => api("PUT", `/domains/${domain.id}/split-domain/forwarding`, { mode: "immediate" }));
  defer(() => api("PATCH", "/queue/sending", { held: false, schedule: "" }));
  ({ page } = await openConsole(browser, { path: "/queue", title: "Queue" }));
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
  await expect.poll(async () => (await waiting()).attempts).toBeGreaterThan(0);

  await go(page, "Outbound mail");
  await button("Forwarding options").click();
  await page.getByLabel("When to forward mail").selectOption("etrn");
  await inspect("forwarding");
  await page.getByRole("dialog").getByRole("button", { name: "Save" }).click();
  await page.getByText("Mail is forwarded only after ETRN.").waitFor();
});
