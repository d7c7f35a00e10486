// The editor: pasting, quoting, formatting, signatures, suggestions, templates and inline replies. Needs admin with POSTHOUSE_PASSWORD.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, assertFits, finish, launch, PHONE, shot } from "./browser.js";
import { EXCEL, hostile, ORDINARY, OUTLOOK, picture } from "./letters.js";
import { newUser } from "./new-users.js";
import { otherOrigin } from "./other-origin.js";
import { API, reader, until, URL } from "./reading.js";
import { expect, scenario } from "./scenario.js";
import { becomes } from "./waiting.js";

const LAPTOP = { width: 1366, height: 768 };
const USING = ["core", "mail", "submission"].map((name) => `urn:ietf:params:jmap:${name}`);
const headers = { "x-posthouse-request": "1" };
const PNG = picture(400, 100, [20, 110, 90], [240, 190, 80]);

const wordItem = (list, level, marker, words) => `<p class=MsoListParagraph style='text-indent:-18.0pt;mso-list:${list} level${level} lfo1'><![if !supportLists]><span
  style='font-family:Symbol'><span style='mso-list:Ignore'>${marker}<span>&nbsp;&nbsp; </span></span></span><![endif]>${words}<o:p></o:p></p>`;
const WORD = `<style>p.MsoListParagraph {margin-left:36.0pt}</style>${wordItem("l0", 1, "·", "Paper")}${wordItem("l0", 2, "o", "Matt")}${wordItem("l0", 1, "·", "Ink")}${wordItem("l1", 1, "3.", "Print")}`;

let browser, anna, page, editor, text;

const button = (name) => editor.getByRole("button", { name, exact: true });

async function choose(menu, item, role = "menuitem") {
  await button(menu).click();
  await page.getByRole(role, { name: item, exact: true }).click();
  await page.getByRole("menu").waitFor({ state: "detached" });
}

const paste = (target, html, image) => target.evaluate((element, [markup, bytes]) => {
  const clipboardData = new DataTransfer();
  if (markup) clipboardData.setData("text/html", markup);
  if (bytes) clipboardData.items.add(new File([Uint8Array.from(bytes)], "chart.png", { type: "image/png" }));
  element.dispatchEvent(new ClipboardEvent("paste", { clipboardData, bubbles: true, cancelable: true }));
}, [html, image && [...image]]);

async function startMessage(subject) {
  await anna.button("New message").click();
  await editor.getByLabel("Subject").fill(subject);
  await text.focus();
}

async function discard() {
  await button("Discard").click();
  await editor.waitFor({ state: "detached" });
}

/** Closes the editor and returns the draft that the server has stored. */
async function savedDraft(subject) {
  await button("Save and close").click();
  await editor.waitFor({ state: "detached" });
  await until(() => page.evaluate(async () => (await navigator.locks.query()).held.every(({ name }) => !name.includes("draft"))));
  const { ids } = await anna.call("Email/query", { filter: { inMailbox: (await anna.folder("drafts")).id } });
  const properties = "subject to inReplyTo attachments htmlBody bodyValues header:Sensitivity:asText header:Importance:asText header:X-Priority:asText header:Disposition-Notification-To:asAddresses".split(" ");
  const draft = (await anna.call("Email/get", { ids, properties, fetchHTMLBodyValues: true })).list.find((one) => one.subject === subject);
  return { ...draft, html: draft.bodyValues[draft.htmlBody[0].partId].value };
}

async function openMessage(subject) {
  await anna.row(new RegExp(subject)).locator(".mail-row-subject").click();
  await anna.shown.getByRole("heading", { name: subject, exact: true }).waitFor();
  await anna.shown.getByRole("article").first().waitFor();
}

/** Stores a message as Apple Mail writes it, with an image between two text parts. */
async function putSplitBody(subject) {
  const { blobId } = await (await anna.context.request.post(`${URL}/jmap/upload/me`, { headers, data: PNG })).json();
  const subParts = [{ partId: "1", type: "text/html" }, { blobId, type: "image/png", name: "hall.png", disposition: "inline" }, { partId: "2", type: "text/html" }];
  await anna.call("Email/set", { create: { split: {
    mailboxIds: { [(await anna.folder("inbox")).id]: true }, subject, from: [{ email: "mia@paper.example" }], to: [{ email: "anna@example.test" }],
    bodyStructure: { type: "multipart/mixed", subParts }, bodyValues: { 1: { value: "<p>Above</p>" }, 2: { value: "<p>Below</p>" } },
  } } });
}

async function identityCall(method, args) {
  const answer = await anna.context.request.post(API, { headers, data: { using: USING, methodCalls: [[`Identity/${method}`, { accountId: "me", ...args }, "0"]] } });
  return (await answer.json()).methodResponses[0][1];
}

before(async () => { browser = await launch(); });
after(() => browser?.close());

/** Signs in as a new user anna, who has two identities with signatures. */
async function start() {
  await newUser("anna");
  anna = await reader(browser, "anna", { viewport: LAPTOP });
  ({ page } = anna);
  editor = page.locator(".compose");
  text = editor.getByRole("textbox", { name: "Message", exact: true });
  const [own] = (await identityCall("get", { ids: null })).list;
  await identityCall("set", { update: { [own.id]: { htmlSignature: "<b>Anna</b><br>Purchasing" } }, create: { other: { name: "Anna at Sales", email: own.email, textSignature: "Sales desk" } } });
}

scenario("cells from Excel and lists from Word keep their formatting", async () => {
  await start();
  await page.goto(URL);
  await startMessage("Prices");
  await paste(text, EXCEL, PNG);
  const cell = (name) => text.getByRole("cell", { name });
  await expect(cell("240.00")).toHaveCSS("color", "rgb(255, 0, 0)");
  await expect(cell("240.00")).toHaveCSS("border-top-style", "solid");
  await expect(cell("Item")).toHaveCSS("font-weight", "700");
  await expect(cell("Item")).toHaveCSS("background-color", "rgb(255, 255, 0)");
  await expect(cell("Price")).toHaveCSS("background-color", "rgb(0, 255, 0)");
  await page.keyboard.type("Next\n");
  await paste(text, WORD);
  await text.locator("ul ul").getByText("Matt").waitFor();
  await becomes(() => text.locator("td").allTextContents(), ["Item", "Price", "Overdue", "240.00"]);
  await shot(page, "webmail-editor-paste");
  const { html, attachments } = await savedDraft("Prices");
  assert.match(html, /<\/table><div[^>]*>Next.*<ul.*Paper.*<ul.*Matt.*<\/ul>.*Ink.*<\/ul><ol start="3".*Print/s);
  assert.doesNotMatch(html, /·|-18pt/);
  assert.deepEqual(attachments, []);
});

scenario("the toolbar sets fonts, alignment and image sizes, and edits tables", async () => {
  await start();
  await page.goto(URL);
  await startMessage("Layout");
  await page.keyboard.type("Title");
  await page.keyboard.press("Shift+Home");
  await button("More formatting").click();
  for (const [menu, item] of [["Font", "Georgia"], ["Font size", "18"], ["Highlight", "Yellow"], ["Alignment", "Centre"]]) await choose(menu, item);
  await button("Increase indent").click();
  await page.keyboard.press("End");
  await choose("Table", "Insert table");
  await page.keyboard.type("A");
  await page.keyboard.press("Tab");
  await page.keyboard.press("Backspace");
  await page.keyboard.type("B");
  await choose("Table", "Insert column after");
  await choose("Table", "Delete column");
  await choose("Table", "Insert row below");
  await page.keyboard.type("C");
  await becomes(() => text.locator("td").allTextContents(), ["A", "B", "", "C", ...Array(8).fill("")]);
  await text.locator("table + div").click();
  await paste(text, "", PNG);
  await text.locator("img[data-cid]").click();
  await choose("Image size", "Small");
  await page.keyboard.type("Chart");
  await shot(page, "webmail-editor-tools");
  await page.emulateMedia({ colorScheme: "dark" });
  await page.setViewportSize(PHONE);
  await assertFits(page);
  await assertAccessible(page);
  await shot(page, "webmail-editor-phone");
  await page.emulateMedia({ colorScheme: "light" });
  await page.setViewportSize(LAPTOP);
  const { html } = await savedDraft("Layout");
  for (const part of ["font-family: Georgia", "font-size: 18pt", "background-color: rgb(255, 241, 118)", "text-align: center", "margin-left: 40px", 'width="160"']) assert.ok(html.includes(part), `${part}: ${html}`);
});

scenario("changing From keeps what was typed, and recipients are suggested from Sent", async () => {
  await start();
  await anna.put("sent", { subject: "Samples", from: "anna@example.test", to: "Pierre Ozoux <pierre@plain.example>, zoe@plain.example" });
  await page.goto(URL);
  await startMessage("Senders");
  const from = (name) => editor.getByLabel("From").selectOption({ label: `${name} <anna@example.test>` });
  const lines = async () => (await text.innerText()).split("\n").filter(Boolean);
  await page.keyboard.press("Control+End");
  await page.keyboard.type("\nPS: Call me.");
  await from("Anna at Sales");
  await text.getByText("Sales desk").click();
  await becomes(lines, ["Sales desk", "PS: Call me."]);
  await page.keyboard.press("End");
  await page.keyboard.type("top");
  await from("Anna Example");
  await anna.notice("The signature was not replaced").waitFor();
  await becomes(lines, ["Sales desktop", "PS: Call me."]);

  await editor.getByRole("combobox", { name: "To", exact: true }).fill("pie");
  const options = editor.getByRole("listbox").getByRole("option");
  await options.getByText("Pierre Ozoux pierre@plain.example").waitFor();
  await expect(options).toHaveCount(1);
  await page.keyboard.press("Enter");
  await discard();
});

scenario("a template is saved and inserted, and a draft keeps its importance and receipt request", async () => {
  await start();
  await page.goto(URL);
  await startMessage("Directions");
  await page.keyboard.type("Take the tram.");
  await paste(text, "", PNG);
  await text.locator("img[data-cid]").waitFor();
  for (const action of ["Save", "Replace"]) {
    await choose("Message options", "Save as template…");
    await button(action).click();
    await editor.getByLabel("Template name").waitFor({ state: "detached" });
  }
  await becomes(async () => (await anna.folder("Templates")).totalEmails, 1);
  await discard();

  await startMessage("");
  await choose("Message options", "Insert template…");
  await button("Insert").click();
  await text.locator("img[data-cid]").waitFor();
  await choose("Message options", "High importance", "menuitemcheckbox");
  await choose("Message options", "Private", "menuitemcheckbox");
  await choose("Message options", "Request a read receipt", "menuitemcheckbox");
  const draft = await savedDraft("Directions");
  assert.match(draft.html, /Take the tram.*src="cid:/s);
  assert.deepEqual([draft.html.match(/Purchasing/g).length, draft.attachments[0].size], [1, PNG.length]);
  const fields = [draft["header:Importance:asText"], draft["header:X-Priority:asText"], draft["header:Disposition-Notification-To:asAddresses"][0].email];
  assert.deepEqual(fields, ["high", "1", "anna@example.test"]);
  assert.equal(draft["header:Sensitivity:asText"], "Private");
  await page.getByRole("link", { name: /^Drafts/ }).click();
  await anna.row(/Directions/).click();
  await editor.getByText("High importance · Private · Read receipt requested").waitFor();
  await choose("Message options", "Plain text", "menuitemcheckbox");
  await button("Continue").click();
  await editor.locator("textarea").waitFor();
  await savedDraft("Directions");
});

scenario("a quote keeps its styles and images, loads nothing, and is split by Enter", async () => {
  await start();
  const trap = await otherOrigin();
  await anna.put("inbox", ORDINARY.newsletter, { ...hostile(trap.url), subject: "Trap" }, { subject: "Catalogue", html: OUTLOOK });
  await putSplitBody("The hall");
  await anna.visit();
  await openMessage("The garden in March");
  await anna.keys("f");
  await expect(text.getByText("See all seeds")).toHaveCSS("background-color", "rgb(20, 110, 90)");
  await expect(text.getByRole("cell", { name: /Radishes/ })).toHaveCSS("display", "table-cell");
  await text.locator('img[src^="data:"]').waitFor();
  await discard();

  await openMessage("The hall");
  await anna.keys("r");
  await text.locator('img[src^="data:"]').waitFor();
  await page.keyboard.type("Nice.");
  const hall = await savedDraft("Re: The hall");
  assert.match(hall.html, new RegExp(`Above.*src="cid:${hall.attachments[0].cid}".*Below`, "s"));

  await openMessage("Trap");
  await anna.keys("r");
  await text.getByText("The end").waitFor();
  const attributes = await text.locator("*").evaluateAll((all) => all.flatMap((element) => [...element.attributes].map(({ name, value }) => `${name}=${value}`)));
  assert.deepEqual(attributes.filter((one) => /^(on|src=http|href=(javascript|data):|style=.*(url\(|image-set|(?<!-)position:))/.test(one)), []);
  await expect(text.locator("script, style, svg, form, iframe")).toHaveCount(0);
  await discard();
  assert.equal(trap.connections, 0);

  await openMessage("Catalogue");
  await anna.keys("r");
  const question = text.getByText("Which paper?");
  await expect(question).toHaveCSS("margin-bottom", "0px");
  await expect(question).toHaveCSS("font-family", "Calibri, sans-serif");
  for (const [line, answer] of [[question, "Matt."], [text.getByText("Which date?"), "Monday."]]) {
    await line.click();
    await page.keyboard.press("End");
    await page.keyboard.type(`\n${answer}`);
  }
  await becomes(async () => (await text.locator("blockquote").allInnerTexts()).map((quote) => quote.trim()), ["Which paper?", "Which date?", "Which price?"]);
  assert.match((await savedDraft("Re: Catalogue")).html, /Which paper.*Matt\..*Which date.*Monday\..*<ol[^>]* start="2".*Which price/s);
});

scenario("a reply is written below its conversation and survives leaving it", async () => {
  await start();
  await anna.put("inbox", ORDINARY.newsletter, { subject: "Catalogue" });
  await anna.visit();
  await openMessage("The garden in March");
  await anna.keys("r");
  const inline = anna.shown.locator(".compose");
  await inline.getByText("Purchasing").waitFor();
  await page.keyboard.type("Thank you.");
  await page.keyboard.press("Control+s");
  await editor.getByText("Saved", { exact: true }).waitFor();
  await anna.shown.getByText("2 messages").waitFor();
  await expect(anna.shown.getByText("Thank you.").filter({ visible: true })).toHaveCount(1);
  await assertAccessible(page);
  await shot(page, "webmail-editor-inline");
  await openMessage("Catalogue");
  await page.getByRole("button", { name: "Re: The garden in March", exact: true }).waitFor();
  await openMessage("The garden in March");
  await inline.getByText("Thank you.").waitFor();
  await button("Pop out").click();
  await page.locator(".compose-desk").getByText("Thank you.").waitFor();
  await discard();
});

scenario("a message is forwarded as an attachment and edited as new", async () => {
  await start();
  const [id] = await anna.put("inbox", { subject: "Order 7/8", more: ["Bcc: chen@example.test"], html: "<p>Ten reams</p>", files: [{ name: "order.pdf", type: "application/pdf", bytes: "%PDF" }] });
  await anna.visit();
  const command = async (name) => {
    await anna.shown.getByRole("article").first().getByRole("button", { name: /^More/ }).click();
    await page.getByRole("menuitem", { name }).click();
    await editor.getByRole("combobox", { name: "To", exact: true }).fill("bob@example.test");
  };
  await openMessage("Order 7/8");
  await command("Edit as new");
  const copy = await savedDraft("Order 7/8");
  assert.deepEqual([copy.to.map(({ email }) => email), copy.attachments[0].name, copy.inReplyTo], [["anna@example.test", "bob@example.test"], "order.pdf", null]);
  assert.match(copy.html, /Ten reams/);
  await command("Forward as attachment");
  const { attachments } = await savedDraft("Fwd: Order 7/8");
  const [{ size }] = (await anna.call("Email/get", { ids: [id], properties: ["size"] })).list;
  assert.deepEqual(attachments.map((part) => [part.name, part.type, part.size]), [["Order 78.eml", "message/rfc822", size]]);
});

scenario("a large signature logo is scaled down", async () => {
  await start();
  await page.goto(`${URL}/settings/senders`);
  await page.getByRole("button", { name: /^Edit Anna at Sales/ }).click();
  const signature = page.getByRole("textbox", { name: "Signature" });
  const noise = await page.evaluate(() => {
    let seed = 1;
    const canvas = Object.assign(document.createElement("canvas"), { width: 500, height: 120 });
    canvas.getContext("2d").putImageData(new ImageData(new Uint8ClampedArray(500 * 120 * 4).map(() => (seed = (seed * 48271) % 2147483647) % 256), 500), 0, 0);
    return canvas.toDataURL();
  });
  assert.ok(noise.length > 200_000);
  await signature.focus();
  await paste(signature, `Logo <img width="250" src="${noise}">`);
  await signature.locator("img").waitFor();
  await page.getByRole("button", { name: "Save" }).click();
  await signature.waitFor({ state: "detached" });
  await expect.poll(async () => (await identityCall("get", { ids: null })).list.find(({ name }) => name === "Anna at Sales").htmlSignature).toMatch(/<img width="250" src="data:image/);
});

scenario("a new message in a shared mailbox is from that mailbox", async () => {
  await start();
  await newUser("bob");
  const bob = await reader(browser, "bob");
  const inbox = await bob.folder("inbox");
  const [principal] = (await bob.call("Principal/query", { filter: { text: "anna" } })).ids;
  await bob.call("Mailbox/set", { update: { [inbox.id]: { shareWith: { [principal]: { mayReadItems: true } } } } });
  await finish(bob);
  // Only an administrator can grant the right to send as another address, so the identity is added to the response.
  const list = (await identityCall("get", { ids: null })).list;
  list.push({ ...list[0], id: "shared", name: "Bob Example", email: "bob@example.test" });
  const json = { methodResponses: [["Identity/get", { list }, "0"]], sessionState: "" };
  await page.route(API, (route) => (route.request().postData().includes("Identity/get") ? route.fulfill({ json }) : route.fallback()));
  const { accounts } = await (await anna.context.request.get(`${URL}/jmap/session`)).json();
  await page.goto(`${URL}/mail/${Object.keys(accounts).find((id) => !accounts[id].isPersonal && accounts[id].name === "bob@example.test")}/${inbox.id}`);
  await anna.button("New message").click();
  await expect(editor.getByLabel("From")).toHaveValue("shared");
});
