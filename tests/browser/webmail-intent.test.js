// Webmail does what the user meant, and says what it did: typing, double clicks, results and dates.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { launch } from "./browser.js";
import { picture } from "./letters.js";
import { editorHelpers } from "./mail-editor.js";
import { newUser, newUsers } from "./new-users.js";
import { reader, URL } from "./reading.js";
import { expect, scenario } from "./scenario.js";
import { becomes } from "./waiting.js";

let browser;
before(async () => { browser = await launch(); });
after(() => browser?.close());

async function read(user, subject) {
  await user.row(new RegExp(subject)).locator(".mail-row-subject").click();
  await user.heading(subject).waitFor();
}

/** Anna has three conversations and is reading the newest. */
async function startReading() {
  await newUser("anna");
  const anna = await reader(browser, "anna");
  const ids = await anna.put("inbox", { subject: "First" }, { subject: "Second" }, { subject: "Third", more: ["Cc: dora@paper.example"] });
  await anna.visit();
  await read(anna, "Third");
  await anna.text().getByText("Hello.").waitFor();
  return { anna, ids, ...editorHelpers(anna) };
}

/** A shortcut shows its effect at once, so the list tells whether one has run. */
async function assertUntouched(anna) {
  assert.deepEqual((await anna.subjects()).map((subject) => subject.replace("Re: ", "")), ["Third", "Second", "First"]);
  await expect(anna.row(/starred/)).toHaveCount(0);
  await expect(anna.page.locator(".compose")).toHaveCount(1);
}

async function chooseFile(anna, button, file) {
  const [chooser] = await Promise.all([anna.page.waitForEvent("filechooser"), anna.button(button).click()]);
  await chooser.setFiles(file);
}

scenario("text typed while a reply opens with 400 ms of latency ends up in the reply", async () => {
  const { anna, body } = await startReading();
  const network = await anna.context.newCDPSession(anna.page);
  await network.send("Network.enable");
  await network.send("Network.emulateNetworkConditions", { offline: false, latency: 400, downloadThroughput: -1, uploadThroughput: -1 });
  await anna.shown.locator(".mail-answers").getByRole("button", { name: "Reply", exact: true }).click();
  await anna.page.keyboard.type("Yes, fine");
  await expect(body).toContainText("Yes, fine");
  await assertUntouched(anna);
});

scenario("the focus stays in the editor when a recipient or an attachment is removed", async () => {
  const { anna, editor, body } = await startReading();
  await anna.keys("a");
  await anna.button("Remove dora@paper.example").click();
  await anna.page.keyboard.type("peter@plain.test");
  await expect(editor.getByRole("combobox", { name: "Cc", exact: true })).toHaveValue("peter@plain.test");
  await anna.keys("Enter");

  await chooseFile(anna, "Attach files", { name: "terms.txt", mimeType: "text/plain", buffer: Buffer.from("Terms") });
  await anna.button("Remove terms.txt").click();
  await anna.page.keyboard.type("see these");
  await expect(body).toContainText("see these");
  await assertUntouched(anna);
});

scenario("deleting a clicked picture keeps the text around it", async () => {
  await newUser("anna");
  const anna = await reader(browser, "anna");
  const { body } = editorHelpers(anna);
  await anna.page.goto(URL);
  await anna.button("New message").click();
  await body.focus();
  await anna.page.keyboard.type("The price is 1200 EUR.");
  for (const key of ["Delete", "Backspace"]) {
    await chooseFile(anna, "Image", { name: "chart.png", mimeType: "image/png", buffer: picture(120, 60, [20, 110, 90], [240, 190, 80]) });
    await body.locator("img[data-cid]").click();
    await anna.keys(key);
    await expect(body.locator("img")).toHaveCount(0);
    await anna.page.keyboard.type(key);
  }
  await expect(body).toContainText("The price is 1200 EUR.DeleteBackspace");
});

scenario("a double click deletes one conversation, but steps through two", async () => {
  const { anna, ids } = await startReading();
  const tool = (name) => anna.page.locator(".mail-reading .mail-bar").getByRole("button", { name, exact: true });
  await tool("Next conversation").dblclick({ delay: 50 });
  await anna.heading("First").waitFor();
  await tool("Delete").dblclick({ delay: 50 });
  await anna.isIn(ids[0], "trash");
  assert.deepEqual(await anna.subjects(), ["Third", "Second"]);
});

scenario("a message dragged out of a read-only folder is reported as copied, and Undo removes the copy", async () => {
  await newUsers("anna", "bob");
  const anna = await reader(browser, "anna");
  await anna.put("inbox", { subject: "Welcome" });
  await anna.put("Projects", { subject: "Bridge" });
  const bob = await reader(browser, "bob");
  await bob.put("inbox", { subject: "Drawings" });
  await anna.visit("Projects");
  await anna.button("More actions for Projects").click();
  await anna.page.getByRole("menuitem", { name: "Share" }).click();
  await anna.page.getByRole("combobox", { name: "Share with" }).fill("bob");
  await anna.page.getByRole("option", { name: /Bob Example/ }).click();
  await expect.poll(async () => Object.keys((await anna.folder("Projects")).shareWith ?? {})).toHaveLength(1);

  await bob.visit();
  await bob.page.getByRole("list", { name: "anna@example.test" }).getByRole("link").click();
  await bob.row(/Bridge/).dragTo(bob.page.getByRole("link", { name: /^Inbox/ }).first());
  const notice = bob.notice("1 message copied to Inbox");
  await notice.waitFor();
  const count = async (user, name) => (await user.folder(name)).totalEmails;
  assert.equal(await count(bob, "inbox"), 2);
  await notice.getByRole("button", { name: "Undo" }).click();
  await becomes(async () => [await count(bob, "inbox"), await count(anna, "Projects")], [1, 1]);
});

scenario("the moderation page names the decision", async () => {
  await newUser("anna");
  const { page, button } = await reader(browser, "anna");
  let kind;
  await page.route("**/list-link/preview", (route) => route.fulfill({ json: { kind, list: "news@example.test", address: "kim@far.test" } }));
  await page.route("**/list-link/confirm", (route) => route.fulfill({ status: 204 }));
  const cases = [
    ["moderate", "Approve", "The post was approved."],
    ["moderate", "Reject", "The post was rejected."],
    ["admit", "Approve", "The subscription was approved."],
    ["admit", "Reject", "The subscription was rejected."],
  ];
  for (const [request, decision, result] of cases) {
    kind = request;
    await page.goto(`${URL}/list-link#${request}${decision}`);
    await button(decision).click();
    await expect(page.getByText(result)).toBeVisible();
  }
});

scenario("releasing a held message is confirmed", async () => {
  await newUser("anna");
  const { page, button } = await reader(browser, "anna");
  const message = {
    id: "held", tracking_id: "held", recipient: "anna@example.test", sender: "shop@paper.example", subject: "Offer",
    size: 100, received: Date.now(), expires: Date.now(), reason: "spam", detail: "9", self_service: true,
  };
  const answer = (path, response) => page.route(({ pathname }) => pathname === `/api/v1/session/quarantine${path}`, (route) => route.fulfill(response));
  await answer("", { json: { items: [message], total: 1, incomplete: false } });
  await answer("/held", { json: { message, text: "Hello.", attachments: [] } });
  await answer("/held/release", { status: 204 });
  await page.goto(`${URL}/settings/quarantine`);
  await button("Offer").click();
  await button("Release").click();
  await expect(page.getByText("The message was released")).toBeVisible();
});

scenario("a search by date uses the chosen time zone, not the browser's", async () => {
  await newUser("anna");
  const anna = await reader(browser, "anna", { timezoneId: "Europe/Berlin" });
  await anna.call("Preferences/set", { update: { singleton: { timeZone: "America/New_York" } } });
  await anna.put("inbox", { subject: "Evening", receivedAt: "2026-01-04T23:10:00Z" }, { subject: "Morning", receivedAt: "2026-01-05T14:00:00Z" });
  await anna.visit();
  const cases = [["received:2026-01-04", "Evening"], ["received:2026-01-05", "Morning"], ["before:2026-01-05", "Evening"], ["after:2026-01-05", "Morning"]];
  for (const [words, subject] of cases) {
    await anna.page.getByRole("searchbox").fill(words);
    await becomes(anna.subjects, [subject]);
  }
});

scenario("an out-of-office period that is past or reversed is named", async () => {
  await newUser("anna");
  const { page } = await reader(browser, "anna");
  await page.goto(`${URL}/settings`);
  await page.getByRole("link", { name: "Out of office" }).click();
  await page.getByRole("switch", { name: "Send automatic replies" }).check({ force: true });
  await page.getByLabel("Last day").fill("1/7/2020");
  await expect(page.getByText("This period is in the past")).toBeVisible();
  await page.getByLabel("First day").fill("1/2/2099");
  await expect(page.getByText("This period ends before it starts.")).toBeVisible();
  await page.getByLabel("Last day").fill("1/7/2099");
  await expect(page.getByText("This period")).toHaveCount(0);
});
