// Writing: what is typed is never lost, what is quoted keeps its look, and what is sent goes once.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, assertFits, DESK, launch, need, PHONE, shot } from "./browser.js";
import { picture } from "./letters.js";
import { newUsers } from "./new-users.js";
import { interceptApi, reader, until } from "./reading.js";
import { expect, scenario } from "./scenario.js";
import { becomes, eventually } from "./waiting.js";

const URL = need("POSTHOUSE_URL").replace(/\/$/, "");
const API = `${URL}/jmap/api`;
const headers = { "x-posthouse-request": "1" };
const USING = ["core", "mail", "submission"].map((name) => `urn:ietf:params:jmap:${name}`).concat("urn:posthouse:jmap");

const PNG = picture(200, 56, [20, 110, 90], [240, 190, 80]);

let browser, anna, bob, page, editor;

async function call(who, name, args) {
  const answer = await who.context.request.post(API, { headers, data: { using: USING, methodCalls: [[name, { accountId: "me", ...args }, "0"]] } });
  const [kind, result] = (await answer.json()).methodResponses[0];
  assert.ok(kind !== "error" && !result.notCreated && !result.notUpdated, JSON.stringify(result));
  return result;
}

const folder = async (who, role) => (await call(who, "Mailbox/get", {})).list.find((one) => one.role === role).id;

/** The messages of a folder that have this in their subject. */
async function mail(who, role, subject) {
  const { ids } = await call(who, "Email/query", { filter: { inMailbox: await folder(who, role) } });
  const properties = "blobId subject from to cc bcc sentAt keywords inReplyTo attachments bodyValues textBody htmlBody".split(" ");
  const { list } = await call(who, "Email/get", { ids, properties, fetchAllBodyValues: true });
  const value = (one, parts) => parts.map(({ partId }) => one.bodyValues[partId]?.value).join("");
  return list.filter((one) => one.subject?.includes(subject)).map((one) => ({ ...one, text: value(one, one.textBody), html: value(one, one.htmlBody) }));
}

const arrived = (subject) => until(async () => (await mail(bob, "inbox", subject))[0]);
const emails = (people) => (people ?? []).map(({ email }) => email);
const button = (name) => editor.getByRole("button", { name, exact: true });
const field = (name) => editor.getByRole("combobox", { name, exact: true });
const text = () => editor.getByRole("textbox", { name: "Message" });
const saved = () => editor.getByText("Saved", { exact: true }).waitFor();
const gone = () => editor.waitFor({ state: "detached" });

async function submissions(subject) {
  return (await call(anna, "EmailSubmission/get", { properties: ["subject", "undoStatus", "sendAt"] })).list.filter((one) => one.subject.includes(subject));
}

async function home(path = "/") {
  await page.goto(URL + path);
  await page.getByRole("navigation", { name: "Areas" }).waitFor();
}

async function write(subject, words, to = "bob@example.test") {
  await page.keyboard.press("c");
  await field("To").fill(to);
  await editor.getByLabel("Subject").fill(subject);
  await text().focus();
  await page.keyboard.type(words);
}

const paste = (target, { html, plain, file }) => target.evaluate((element, [html, plain, file]) => {
  const clipboardData = new DataTransfer();
  if (html) clipboardData.setData("text/html", html);
  if (plain) clipboardData.setData("text/plain", plain);
  if (file) clipboardData.items.add(new File([Uint8Array.from(file)], "chart.png", { type: "image/png" }));
  element.dispatchEvent(new ClipboardEvent("paste", { clipboardData, bubbles: true, cancelable: true }));
}, [html, plain, file && [...file]]);

async function attach(name, buffer) {
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), button("Attach files").click()]);
  await chooser.setFiles({ name, mimeType: "application/pdf", buffer });
}

/** The node does what the next request with this in it asks for, and its answer is lost. `cause` leads to that request. */
async function loseAnswerTo(part, cause) {
  let [isTaken, isLost] = [false, false];
  await interceptApi(page, async (route) => {
    if (isTaken || !route.request().postData().includes(part)) return route.fallback();
    isTaken = true;
    await route.fetch({ headers: await route.request().allHeaders() });
    await route.abort();
    isLost = true;
  });
  await cause();
  await until(() => isLost);
}

before(async () => { browser = await launch(); });
after(() => browser?.close());

/** Signs in as the new users anna, who writes, and bob, who receives. */
async function start() {
  await newUsers("anna", "bob");
  anna = await reader(browser, "anna", { locale: "en-US" });
  bob = await reader(browser, "bob");
  // The scenarios cause these failures on purpose.
  anna.expected.push(/Failed to load resource: (net::|.* 500)/);
  page = anna.page;
  page.on("dialog", (dialog) => void dialog.accept());
  editor = page.locator(".compose");
  await call(anna, "Preferences/set", { update: { singleton: { undoSeconds: 0 } } });
}

scenario("a signature keeps its colours, and a message is written and sent by keyboard", async () => {
  await start();
  await home("/settings/senders");
  await page.getByRole("button", { name: /^Edit Anna/ }).click();
  const signature = page.getByRole("textbox", { name: "Signature" });
  await signature.focus();
  await paste(signature, { html: '<style>b { color: darkred }</style><b style="letter-spacing: 1px">Anna Example</b> · Sales<img src="x" onerror="alert(1)">' });
  await signature.getByText("Sales").waitFor();
  await assertAccessible(page);
  await page.getByRole("button", { name: "Save" }).click();
  await signature.waitFor({ state: "detached" });

  await home();
  await page.keyboard.press("c");
  await field("To").pressSequentially("bo");
  await editor.getByRole("option", { name: /Bob Example/ }).waitFor();
  await assertAccessible(page);
  await page.keyboard.press("Enter");
  await paste(field("To"), { plain: 'Example, Chen <chen@example.test>; "Bob" <BOB@example.test>\nnobody@example.test' });
  await becomes(() => editor.locator(".compose-chip").allInnerTexts(), ["Bob Example bob@example.test", "Example, Chen chen@example.test", "nobody@example.test"]);
  await editor.getByLabel("Subject").fill("Figures for March");
  await page.keyboard.press("Tab");
  await page.keyboard.type("Hello Bob,\nthe figures are attached. ");
  await page.keyboard.press("Control+b");
  await page.keyboard.type("Good news.\n");
  await paste(text(), { file: PNG });
  await text().locator("img[data-cid]").waitFor();
  await page.keyboard.press("Control+Enter");
  await editor.getByRole("alertdialog", { name: /no file is attached/ }).waitFor();
  await page.keyboard.press("Enter");
  await page.evaluate(() => {
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(new File(Array(40).fill(new Blob([new Uint8Array(1 << 20)])), "too large.pdf"));
    document.querySelector("main").dispatchEvent(new DragEvent("drop", { dataTransfer, bubbles: true, cancelable: true }));
  });
  await editor.getByRole("alert").getByText(/too large.pdf is too large.* MB/).waitFor();
  await attach("March.pdf", Buffer.from("%PDF-1.4 figures"));
  await saved();
  await shot(page, "webmail-writing");
  await page.emulateMedia({ colorScheme: "dark" });
  await page.setViewportSize(PHONE);
  await assertFits(page);
  await assertAccessible(page);
  await shot(page, "webmail-writing-phone");
  await page.emulateMedia({ colorScheme: "light" });
  await page.setViewportSize(DESK);
  await text().press("Control+Enter");
  await editor.getByRole("alert").getByText(/The message was not sent.*nobody@example.test/).waitFor();
  await button("Remove nobody@example.test").click();
  await text().press("Control+Enter");
  await gone();

  const got = await arrived("Figures for March");
  assert.deepEqual(emails(got.to), ["bob@example.test", "chen@example.test"]);
  assert.match(got.text, /^Hello Bob,\r?\nthe figures are attached. Good news./);
  assert.match(got.html, /^<div dir="auto">Hello Bob,.*<b>Good news.*letter-spacing: 1px.*Anna Example/s);
  assert.doesNotMatch(got.html, /onerror|data:|<style/);
  const inline = got.attachments.find(({ name }) => name === "chart.png");
  assert.ok(got.html.includes(`src="cid:${inline.cid}"`) && inline.size === PNG.length, got.html);
  assert.deepEqual(got.attachments.map(({ name }) => name).sort(), ["March.pdf", "chart.png"]);
  await becomes(async () => [(await mail(anna, "drafts", "Figures")).length, (await mail(anna, "sent", "Figures")).length], [0, 1]);
});

scenario("an answer keeps the look and the pictures of what it quotes, and a forward its files", async () => {
  await start();
  const upload = async (data) => (await (await anna.context.request.post(`${URL}/jmap/upload/me`, { headers, data })).json()).blobId;
  const html = '<table><tr><td style="background-color: #123456; padding: 7px">Offer</td></tr></table><img src="cid:logo@x"><img src="https://far.test/t.png">';
  const offer = {
    mailboxIds: { [await folder(anna, "inbox")]: true }, subject: "Odp: RE : Spring offer", messageId: ["offer@example.test"],
    from: [{ name: "Bob", email: "bob@example.test" }], to: [{ email: "anna@example.test" }], cc: [{ email: "chen@example.test" }],
    htmlBody: [{ partId: "1", type: "text/html" }], bodyValues: { 1: { value: html } },
    attachments: [
      { blobId: await upload(PNG), type: "application/octet-stream", cid: "logo@x", name: "logo" },
      { blobId: await upload(Buffer.from("prices")), type: "application/pdf", cid: "unnamed@x", name: "prices.pdf" },
    ],
  };
  await call(anna, "Email/set", { create: { offer } });
  await home();
  await page.getByRole("grid").getByText("Spring offer").click();
  await page.getByRole("heading", { name: "Spring offer" }).waitFor();
  await page.getByRole("article", { name: "Message from Bob" }).waitFor();
  await page.keyboard.press("a");
  const cell = text().getByRole("cell");
  await expect(cell).toHaveCSS("background-color", "rgb(18, 52, 86)");
  await text().locator('img[src^="data:"]').waitFor();
  await page.keyboard.type("No");
  await page.keyboard.press("Control+z");
  await page.keyboard.type("שלום");
  await expect(text().locator("div").first()).toHaveCSS("direction", "rtl");
  await page.keyboard.press("Control+Enter");
  await gone();
  const answer = await arrived("Spring offer");
  assert.equal(answer.subject, "Re: Spring offer");
  assert.deepEqual([emails(answer.to), emails(answer.cc), answer.inReplyTo], [["bob@example.test"], ["chen@example.test"], ["offer@example.test"]]);
  assert.match(answer.html, /שלום.*<blockquote[^>]*type="cite".*rgb\(18, 52, 86\); padding: 7px.*src="cid:logo@x".*src="https:\/\/far.test\/t.png"/s);
  assert.match(answer.text, /^שלום.*Bob <bob@example.test> wrote:\r?\n> Offer/s);
  assert.deepEqual(answer.attachments.map(({ cid }) => cid), ["logo@x"]);
  await until(async () => (await mail(anna, "inbox", "Spring offer"))[0].keywords.$answered);

  await call(anna, "Email/set", { create: { offer: { ...offer, subject: "Autumn offer", messageId: ["autumn@example.test"] } } });
  await home();
  await page.getByRole("grid").getByText("Autumn offer").click();
  await page.getByRole("heading", { name: "Autumn offer" }).waitFor();
  await page.getByRole("article", { name: "Message from Bob" }).waitFor();
  await page.keyboard.press("f");
  await field("To").fill("bob@example.test ");
  await field("To").press("Enter");
  await page.keyboard.press("Control+s");
  await saved();
  await page.keyboard.press("Control+Enter");
  await gone();
  assert.deepEqual((await arrived("Fwd: Autumn offer")).attachments.map(({ name, size }) => [name, size]).sort(), [["logo", PNG.length], ["prices.pdf", 6]]);
});

scenario("a draft outlasts a reload and a node that fails, is there once, and can be sent later on", async () => {
  await start();
  await home();
  let status = 500;
  await page.route(API, (route) => (status && route.request().postData().includes("Email/set") ? route.fulfill({ status }) : route.fallback()));
  await write("Plan", "First thought.");
  for (const [name, address] of [["Cc", "chen@example.test"], ["Bcc", "admin@example.test"]]) {
    await button(name).click();
    await field(name).fill(address);
  }
  await attach("plan.pdf", Buffer.from("the plan"));
  await text().press("Control+s");
  await editor.getByText("Saved in this browser").waitFor();
  await page.reload();
  await text().getByText("First thought.").waitFor();
  await becomes(() => editor.locator(".compose-chip").allInnerTexts(), ["bob@example.test", "chen@example.test", "admin@example.test"]);
  assert.deepEqual(await mail(anna, "drafts", "Plan"), []);

  status = 401;
  await page.getByLabel("Password", { exact: true }).fill(need("POSTHOUSE_PASSWORD"));
  await loseAnswerTo('"create":{"draft"', () => {
    status = 0;
    return page.keyboard.press("Enter");
  });
  await saved();
  await anna.context.setOffline(true);
  await text().getByText("First thought.").click();
  await page.keyboard.press("End");
  await page.keyboard.type(" Second thought.");
  await page.keyboard.press("Control+s");
  await editor.getByText("Saved in this browser").waitFor();
  await page.keyboard.press("Escape");
  await gone();
  await anna.context.setOffline(false);
  await until(async () => {
    const all = await mail(anna, "drafts", "Plan");
    return all.length === 1 && all[0].text.includes("Second thought.");
  });

  await home("/mail/drafts");
  const [{ id }] = await mail(anna, "drafts", "Plan");
  await page.getByText("Plan", { exact: true }).first().click();
  await text().getByText("Second thought.").waitFor();
  await text().press("Control+s");
  await saved();
  assert.equal((await mail(anna, "drafts", "Plan"))[0].id, id, "saved without a change");
  // only the next page learns what became of it
  let isCut = true;
  await page.route(API, (route) => (isCut && route.request().postData().includes("EmailSubmission/query") ? route.abort() : route.fallback()));
  await loseAnswerTo("EmailSubmission/set", () => button("Send").click());
  await page.reload();
  isCut = false;
  await page.getByText("Message sent.").waitFor();
  await until(() => page.evaluate(async () => (await navigator.locks.query()).held.every(({ name }) => !name.includes("draft"))));
  const got = await arrived("Plan");
  assert.deepEqual([emails(got.cc), got.bcc, got.attachments[0].size], [["chen@example.test"], null, 8]);
  await gone();
  await becomes(async () => [(await submissions("Plan")).length, emails((await mail(anna, "sent", "Plan"))[0].bcc)], [1, ["admin@example.test"]]);
});

scenario("a draft that was changed or sent elsewhere is sent only after a confirmation", async () => {
  await start();
  const filed = { "keywords/$draft": null, mailboxIds: { [await folder(anna, "sent")]: true } };
  for (const [subject, change, resume, copies] of [
    ["Replaced", (id) => ({ destroy: [id] }), () => page.reload(), 1],
    ["Submitted", (id) => ({ update: { [id]: filed } }), () => button("Send").click(), 2],
  ]) {
    await home();
    await write(subject, "Uncorrected.");
    await text().press("Control+s");
    await saved();
    const [{ id }] = await mail(anna, "drafts", subject);
    await call(anna, "Email/set", change(id));
    await resume();
    await editor.getByText("This draft was changed, sent or deleted elsewhere.").waitFor();
    await button("Send").click();
    await button("Send anyway").waitFor();
    assert.deepEqual(await submissions(subject), []);
    await button("Send anyway").click();
    await gone();
    await becomes(async () => (await mail(anna, "sent", subject)).length, copies);
  }
});

scenario("a closed draft that is refused opens again, and signing off asks before it is lost", async () => {
  await start();
  await home();
  const methodResponses = [["Email/set", { notCreated: { draft: { type: "overQuota" } } }, "0"]];
  let close;
  const closed = new Promise((resolve) => (close = resolve));
  await page.route(API, async (route) => {
    if (!route.request().postData().includes('"create":{"draft"')) return route.fallback();
    await closed;
    return route.fulfill({ json: { methodResponses, sessionState: "" } });
  });
  await write("No room", "Worth keeping.");
  await page.keyboard.press("Escape");
  await gone();
  close();
  await editor.getByRole("alert").getByText("The mailbox is full.").waitFor();
  await text().getByText("Worth keeping.").waitFor();

  await page.getByRole("button", { name: "Account menu for Anna Example" }).click();
  await page.getByRole("menuitem", { name: "Sign out" }).click();
  await page.getByRole("button", { name: "Sign out anyway" }).waitFor();
  await page.unrouteAll();
  await text().press("Control+s");
  await until(async () => (await mail(anna, "drafts", "No room"))[0]?.text.includes("Worth keeping."));

  // as browsers write it that leave angle brackets in attributes
  const titles = await text().evaluate((element) => {
    element.innerHTML = '<div title="<meta ">one</div><div title="><u>">two</div>';
    return [...element.querySelectorAll("*")].map(({ title }) => title);
  });
  assert.deepEqual(titles, ["<meta ", "><u>"]);
  await page.keyboard.press("Escape");
  await gone();
});

scenario("a message whose answer was lost goes once, also if the node refuses to tell or has forgotten", async () => {
  await start();
  await home();
  let [asked, submitted] = [0, 0];
  await page.route(API, (route) => {
    const body = route.request().postData();
    if (body.includes("EmailSubmission/set")) submitted += 1;
    if (!body.includes("EmailSubmission/query")) return route.fallback();
    const methodResponses = [["EmailSubmission/query", { ids: [] }, "0"], ["EmailSubmission/get", { list: [] }, "1"]];
    return route.fulfill(++asked === 1 ? { status: 403 } : { json: { methodResponses, sessionState: "" } });
  });
  await write("Only once", "Please pay.");
  await loseAnswerTo("EmailSubmission/set", () => button("Send").click());
  await page.getByText("Message sent.").waitFor();
  await gone();
  await becomes(async () => [asked, submitted, (await submissions("Only once")).length], [2, 0, 1]);
});

scenario("sending is undone before the draft opens, and a message waits for its time", async () => {
  await start();
  await call(anna, "Preferences/set", { update: { singleton: { undoSeconds: 30, plainText: true } } });
  await home();
  await write("Price", "It costs 10.");
  await page.keyboard.press("Control+Enter");
  await gone();
  await page.getByRole("button", { name: "Undo" }).click();
  await text().fill("It costs 100.");
  // This does not wait: the submission must be cancelled by the time that the draft can be edited.
  assert.deepEqual((await submissions("Price")).map(({ undoStatus }) => undoStatus), ["canceled"]);
  await button("Send later").click();
  await page.getByRole("menuitem", { name: "Another time…" }).click();
  const clock = new Date(Date.now() + 40 * 86_400_000).toLocaleDateString("sv-SE") + "T09:30";
  await editor.getByLabel("Date", { exact: true }).fill(new Date(clock).toLocaleDateString("en-US"));
  await editor.getByLabel("Time", { exact: true }).fill("9:30 am");
  await page.keyboard.press("Enter");
  await gone();
  await eventually(async () => {
    const [, waiting] = await submissions("Price");
    assert.deepEqual([waiting.undoStatus, Date.parse(waiting.sendAt)], ["pending", Date.parse(clock)]);
  });
  await becomes(async () => (await mail(anna, "sent", "Price")).map(({ text, sentAt }) => [text.trim(), Date.parse(sentAt)]), [["It costs 100.", Date.parse(clock)]]);

  await call(anna, "Preferences/set", { update: { singleton: { undoSeconds: 0 } } });
  await home("/settings/waiting");
  await page.getByRole("button", { name: "Cancel send" }).click();
  await page.getByText("No messages are scheduled.").waitFor();
  await text().fill("It costs 90.");
  await page.keyboard.press("Control+Enter");
  await gone();
  await arrived("Price");
  await becomes(async () => (await mail(bob, "inbox", "Price")).map(({ text }) => text.trim()), ["It costs 90."]);
  await becomes(() => mail(anna, "drafts", "Price"), []);
});

scenario("signing off saves a draft that a closed tab has left", async () => {
  await start();
  await home();
  const other = await anna.context.newPage();
  await other.route(API, (route) => (route.request().postData().includes("Email/set") ? route.fulfill({ status: 500 }) : route.fallback()));
  await other.goto(URL);
  await other.getByRole("navigation", { name: "Areas" }).waitFor();
  await other.keyboard.press("c");
  await other.getByLabel("Subject").fill("Left behind");
  await other.keyboard.press("Control+s");
  await other.getByText("Saved in this browser").waitFor();
  await other.close();
  await until(() => page.evaluate(async () => (await navigator.locks.query()).held.every(({ name }) => !name.includes("draft"))));

  // the sign-on stays, so that the folder can be looked at
  await page.route("**/api/v1/session", (route) => (route.request().method() === "DELETE" ? route.fulfill({ status: 500 }) : route.fallback()));
  await page.getByRole("button", { name: "Account menu for Anna Example" }).click();
  await page.getByRole("menuitem", { name: "Sign out" }).click();
  await until(async () => (await mail(anna, "drafts", "Left behind"))[0]);
});
