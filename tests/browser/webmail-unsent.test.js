// Mail that has not left yet: the Outbox, drafts without a connection, and scheduled messages.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { launch } from "./browser.js";
import { editorHelpers } from "./mail-editor.js";
import { newUser } from "./new-users.js";
import { reader, until } from "./reading.js";
import { expect, scenario } from "./scenario.js";

let browser;
before(async () => { browser = await launch(["--ignore-certificate-errors"]); });
after(() => browser?.close());

const FROM_BOB = { subject: "Offer", name: "Bob", from: "bob@example.test" };

async function startReading(message = FROM_BOB, options = {}) {
  await newUser("anna");
  const anna = await reader(browser, "anna", options);
  await anna.put("inbox", message);
  await anna.visit();
  await anna.row(/Offer/).locator(".mail-row-subject").click();
  await anna.heading("Offer").waitFor();
  return { anna, ...editorHelpers(anna) };
}

async function emailsIn(user, role, properties) {
  const { ids } = await user.call("Email/query", { filter: { inMailbox: (await user.folder(role)).id } });
  return (await user.call("Email/get", { ids, properties })).list;
}

const openFolder = (user, name) => user.page.getByRole("link", { name: new RegExp(`^${name}`) }).click();

/** Waits until the scripts and the user's draft are stored. */
const isOfflineReady = (user) => until(() => user.page.evaluate(async () => {
  const name = (await caches.keys()).find((one) => one.startsWith("posthouse-records-"));
  const requests = name ? await (await caches.open(name)).keys() : [];
  return !!navigator.serviceWorker.controller && requests.some(({ url }) => url.includes("/stored/drafts/"));
}));

scenario("drafts can be continued offline, and two offline replies leave in order", async () => {
  const { anna, editor, body, beginReply } = await startReading(FROM_BOB, { serviceWorkers: "allow" });
  const mailboxIds = { [(await anna.folder("drafts")).id]: true };
  const text = { textBody: [{ partId: "t" }], bodyValues: { t: { value: "Begun at the desk" } } };
  await anna.call("Email/set", { create: { draft: { mailboxIds, keywords: { $draft: true }, subject: "Listed", ...text } } });
  await isOfflineReady(anna);
  anna.expected.push(/ERR_INTERNET_DISCONNECTED/);
  await anna.context.setOffline(true);
  for (const [at, words] of ["First answer", "Second answer"].entries()) {
    await beginReply(words);
    await anna.button("Send").click();
    await anna.page.getByText(`Outbox (${at + 1})`).waitFor();
  }

  await anna.button("New message").click();
  await editor.getByLabel("Subject").fill("Closed");
  await anna.button("Save and close").click();
  await openFolder(anna, "Drafts");
  await anna.page.getByRole("group", { name: "Saved in this browser" }).getByRole("button", { name: "Closed" }).click();
  await expect(editor.getByLabel("Subject")).toHaveValue("Closed");
  await anna.button("Save and close").click();
  await anna.row(/Listed/).locator(".mail-row-subject").click();
  await expect(body).toHaveValue("Begun at the desk");
  await anna.button("Save and close").click();

  const submitted = new Set();
  anna.page.on("request", (request) => {
    const calls = request.url().endsWith("/jmap/api") ? request.postDataJSON().methodCalls : [];
    for (const [name, { create }] of calls) if (name === "EmailSubmission/set") submitted.add(create.it.emailId);
  });
  await anna.context.setOffline(false);
  await until(async () => (await emailsIn(anna, "sent", ["id"])).length === 2);
  const previews = new Map((await emailsIn(anna, "sent", ["preview"])).map(({ id, preview }) => [id, preview]));
  assert.deepEqual([...submitted].map((id) => previews.get(id).split(" ")[0]), ["First", "Second"]);
});

scenario("a scheduled message is marked, and can be cancelled after it was deleted", async () => {
  const { anna, beginReply } = await startReading();
  await beginReply("Later");
  await anna.button("Send later").click();
  await anna.page.getByRole("menuitem").first().click();
  await anna.notice("Message scheduled").waitFor();
  await anna.visit("sent");
  await expect(anna.row(/Offer/)).toContainText("Scheduled for");
  await anna.row(/Offer/).locator(".mail-row-subject").click();
  await expect(anna.shown.getByRole("button", { name: "Cancel send" })).toBeVisible();

  const [{ id }] = await emailsIn(anna, "sent", ["id"]);
  await anna.keys("#");
  await anna.isIn(id, "trash");
  await anna.call("Email/set", { destroy: [id] });
  await anna.notice("will still be sent").getByRole("button", { name: "Cancel send" }).click();
  await anna.notice("Sending was cancelled.").waitFor();
  assert.deepEqual((await anna.call("EmailSubmission/query", { filter: { undoStatus: "pending" } })).ids, []);
});

scenario("a forwarded text attachment keeps its charset", async () => {
  const file = { name: "prices.csv", type: "text/csv; charset=iso-8859-1", bytes: Buffer.from("Größe", "latin1") };
  const { anna, editor } = await startReading({ ...FROM_BOB, files: [file] });
  await anna.keys("f");
  await editor.getByLabel("Subject").fill("Prices");
  await anna.button("Save and close").click();
  await anna.notice("Draft saved.").waitFor();
  const [{ attachments }] = await emailsIn(anna, "drafts", ["attachments"]);
  assert.deepEqual(attachments.map(({ charset }) => charset), ["iso-8859-1"]);
});
