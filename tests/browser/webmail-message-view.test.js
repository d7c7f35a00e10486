// The display of a message: quotes, special MIME structures, attachments, sender actions, printing and the dark theme.
// Needs the user admin with POSTHOUSE_PASSWORD.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before } from "node:test";

import { assertAccessible, assertFits, launch, PHONE, shot } from "./browser.js";
import { hostile, picture } from "./letters.js";
import { newUser } from "./new-users.js";
import { otherOrigin } from "./other-origin.js";
import { letter, reader, until, URL } from "./reading.js";
import { expect, scenario } from "./scenario.js";
import { becomes, eventually } from "./waiting.js";

const LAPTOP = { width: 1366, height: 768 };

let browser, anna, page;
before(async () => { browser = await launch(); });
after(() => browser?.close());

async function start() {
  await newUser("anna");
  anna = await reader(browser, "anna", { viewport: LAPTOP, timezoneId: "Europe/Berlin" });
  ({ page } = anna);
  await anna.put("inbox", { subject: "First" });
  await anna.visit();
}

const part = (type, body) => `Content-Type: ${type}\r\n\r\n${body}`;
const multipart = (type, ...parts) => part(`multipart/${type}; boundary=outer`, `${parts.map((one) => `--outer\r\n${one}\r\n`).join("")}--outer--`);
const TEXT = part("text/plain", "Hello.");

const note = (text) => anna.shown.getByRole("note").filter({ hasText: text });
const fileNames = () => anna.shown.locator(".mail-files > li > :first-child > span > bdi").filter({ visible: true }).allInnerTexts();

/** Stores a message and opens it without reloading the page. */
async function read(message, folder = "inbox") {
  const [id] = await anna.put(folder, message);
  await page.evaluate((path) => history.pushState(history.state, "", path), `/mail/${folder}/${id}`);
  await anna.shown.locator(`[data-email="${id}"] > .mail-frame[data-state="shown"]`).waitFor();
}

async function choose(menu, item) {
  await anna.shown.getByRole("button", { name: menu, exact: true }).click();
  await page.getByRole("menuitem", { name: item }).click();
}

scenario("inline answers from Gmail are visible, and other quotes have a labelled button", async () => {
  await start();
  const quote = (text) => `<blockquote class="gmail_quote">${text}</blockquote>`;
  const reply = (inner) => `<div>Hi Anna,</div><div class="gmail_quote"><div class="gmail_attr">Anna wrote:</div>${inner}</div>`;
  await read({ subject: "Inline", html: reply(`${quote("Do we book?")}<div>NO, do not book it.</div>${quote("Regards")}`) });
  await anna.text().getByText("NO, do not book it.").waitFor();
  await read({ subject: "Top", html: reply(`${quote(`${quote("Older")}Do we book?`)}<div><br></div>`) });
  await anna.text().getByText("Show quoted text").waitFor();
  await anna.text().getByText("Do we book?").waitFor({ state: "attached" });
  await anna.text().getByText("Do we book?").waitFor({ state: "hidden" });
  await anna.text().getByText("Show quoted text").click();
  await anna.text().getByText("Hide quoted text").waitFor();
});

scenario("encrypted, signed and TNEF messages, bounces and invitations are explained", async () => {
  await start();
  const cases = [
    [multipart("encrypted", part("application/pgp-encrypted", "Version: 1"), part("application/octet-stream; name=encrypted.asc", "x")), "is encrypted", ["encrypted.asc"]],
    [part("application/pkcs7-mime; smime-type=enveloped-data; name=smime.p7m", "x"), "is encrypted", ["smime.p7m"]],
    [part("application/pkcs7-mime; smime-type=signed-data; name=smime.p7m", "x"), "it is damaged", ["smime.p7m"]],
    [multipart("signed", TEXT, part("application/pgp-signature; name=signature.asc", "x")), "has not verified it", []],
    [multipart("mixed", TEXT, part("application/ms-tnef; name=winmail.dat", "x"), part("application/pgp-signature; name=app.tar.asc", "x")), "Rich Text", ["winmail.dat", "app.tar.asc"]],
    [multipart("report", TEXT, part("message/delivery-status", [
      "Reporting-MTA: dns; mx.paper.example", "", "Final-Recipient: rfc822; nobody@paper.example", "Action: failed", "Status: 5.1.1",
      "Diagnostic-Code: smtp; 550 5.1.1 User", " <b>unknown</b>", "", "Final-Recipient: rfc822; slow@paper.example", "Action: delayed", "Status: 4.4.1",
    ].join("\r\n"))), /not be delivered to nobody@paper.example. The address does not exist.*550 5.1.1 User <b>unknown<\/b>/, []],
  ];
  for (const [index, [mime, explanation, files]] of cases.entries()) {
    await read({ subject: `Structure ${index}`, mime });
    await note(explanation).waitFor();
    await becomes(fileNames, files);
  }
  await note("Delivery to slow@paper.example is delayed.").waitFor();
  await shot(page, "webmail-bounce");
  await read({ subject: "Returned header", mime: multipart("report", TEXT, part("text/rfc822-headers", "Subject: Order 88\r\n")) });
  await anna.shown.getByRole("button", { name: /^Order 88/ }).waitFor();

  const event = ["BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", "METHOD:PUBLISH", "BEGIN:VEVENT", "UID:review", "DTSTAMP:20300101T000000Z", "DTSTART:20300107T090000Z",
    "DTEND:20300107T100000Z", "SUMMARY:Review", "END:VEVENT", "END:VCALENDAR", ""].join("\r\n");
  await read({ subject: "Review", mime: multipart("mixed", TEXT, part("text/calendar; method=PUBLISH", event), part("application/ics; name=invite.ics", event)) });
  await anna.shown.getByRole("region", { name: "Invitation" }).getByText("Review").waitFor();
  await becomes(fileNames, []);
});

scenario("a signed message shows its text and the state of its signature, and is forwarded with its attachment", async (t) => {
  await start();
  const cwd = mkdtempSync(join(tmpdir(), "smime-"));
  t.after(() => rmSync(cwd, { recursive: true }));
  const openssl = (command, input) => execFileSync("openssl", command.split(" "), { cwd, input, encoding: "utf8", stdio: "pipe" });
  openssl("req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=Carla -keyout key -out pem");
  const html = `<a href="#terms">Pay 100 euros.</a>${"<p>A line</p>".repeat(80)}<p><a name="terms"></a>Terms</p>`;
  const content = multipart("mixed", part("text/html", html), part("application/pdf; name=Invoice.pdf", "x"));
  const sign = (options) => openssl(`cms -sign -signer pem -inkey key ${options}`, content);

  await read({ subject: "Changed", mime: sign("-stream").replace("Pay 100", "Pay 900") });
  await note("the message was changed").waitFor();
  await read({ subject: "Opaque", mime: sign("-stream -nodetach"), receivedAt: Date.now() });
  await note("the issuer of the certificate is not trusted").waitFor();
  await becomes(fileNames, ["Invoice.pdf"]);
  await shot(page, "webmail-signed");
  await anna.text().getByText("Pay 100 euros.").click();
  await until(async () => (await anna.text().getByText("Terms").boundingBox()).y < LAPTOP.height);

  await anna.shown.getByRole("article").getByRole("button", { name: "Forward", exact: true }).click();
  await anna.button("Remove Invoice.pdf").waitFor();
  const subject = page.getByLabel("Subject", { exact: true });
  await subject.press("Escape");
  await subject.waitFor({ state: "detached" });
});

scenario("an attached message opens in place, with its formatting and attachments, and runs nothing", async () => {
  await start();
  const remote = await otherOrigin();
  const logo = { name: "logo.png", type: "image/png", bytes: picture(40, 20, [200, 0, 0], [0, 0, 200]), cid: "logo" };
  const html = `<p style="color:red">It arrived broken.</p><img src="cid:logo" alt="Logo"><p><a href="${remote.url}/">www.bank.example</a></p>`;
  const complaint = letter({ subject: "Complaint", name: "Dora", from: "dora@hall.example", html, files: [logo, { name: "Order.docx", type: "application/octet-stream", bytes: "x" }] });
  await read({ subject: "Two messages", mime: multipart("mixed", TEXT, part("message/rfc822", complaint), part("message/rfc822", letter(hostile(remote.url)))) });
  const attached = anna.shown.getByRole("article", { name: "Attached message" });
  const body = attached.locator("iframe").contentFrame();
  await anna.shown.getByRole("button", { name: /^Complaint/ }).click();
  // The click comes first, because `evaluate` installs Playwright's mouse listeners in the frame, and the sandbox reports them.
  await body.getByText("www.bank.example").click();
  await page.getByRole("dialog", { name: "Suspicious link" }).getByRole("button", { name: "Cancel" }).click();
  await becomes(() => body.getByText("It arrived broken.").evaluate((element) => getComputedStyle(element).color), "rgb(255, 0, 0)");
  await until(() => body.getByAltText("Logo").evaluate((image) => image.naturalWidth === 40));
  await attached.getByText("Dora <dora@hall.example>").waitFor();
  await attached.getByText("Order.docx").waitFor();
  await shot(page, "webmail-attached-message");
  await anna.shown.getByRole("button", { name: /^Complaint/ }).click();

  await anna.shown.getByRole("button", { name: /^Trap/ }).click();
  await body.getByText("The end").waitFor();
  await expect(attached.locator("iframe")).toHaveAttribute("sandbox", /^(?!.*(scripts|forms))/);
  await expect(body.locator("script, iframe, form, svg, [onerror], [src^=http], [href^=javascript]")).toHaveCount(0);
  assert.equal(remote.connections, 0);
});

scenario("attachments have thumbnails, icons and a viewer, and download as one archive", async () => {
  await start();
  const photo = (name, width) => ({ name, type: "image/png", bytes: picture(width, 400, [20, 110, width % 256], [240, 190, 80]) });
  const files = [photo("Photo.png", 600), photo("photo.png", 500), ...["Größen.xlsx", "Offer.docx", "Terms.pdf"].map((name) => ({ name, type: "application/octet-stream", bytes: name }))];
  await read({ subject: "Damage", id: "damage", files, more: ["Importance: high", "List-Unsubscribe: <mailto:leave@paper.example>"] });
  await anna.shown.getByText("High importance").waitFor();
  await until(() => anna.shown.locator(".mail-files img").evaluateAll((all) => all.map((image) => image.naturalWidth).join() === "600,500"));
  await becomes(() => anna.shown.locator(".mail-files a:first-child svg").evaluateAll((all) => all.map((icon) => icon.dataset.icon)), ["spreadsheet", "document", "pdf"]);
  await assertAccessible(page);
  await shot(page, "webmail-attachments");

  const [download] = await Promise.all([page.waitForEvent("download"), anna.button("Download all").click()]);
  // Python checks the CRC of each file that it reads.
  const script = "import json, sys, zipfile; z = zipfile.ZipFile(sys.argv[1]); print(json.dumps([[n, z.read(n).hex()] for n in z.namelist()]))";
  const expected = files.map(({ name, bytes }, index) => [index === 1 ? "photo (2).png" : name, Buffer.from(bytes).toString("hex")]);
  assert.deepEqual(JSON.parse(execFileSync("python3", ["-c", script, await download.path()])), expected);

  await page.setViewportSize(PHONE);
  await assertFits(page);
  await shot(page, "webmail-attachments-phone");
  const first = anna.shown.getByRole("link", { name: /^Photo\.png/ });
  await first.click();
  await page.getByRole("dialog").getByAltText("Photo.png", { exact: true }).waitFor();
  await anna.button("Next attachment").click();
  await page.getByRole("dialog").getByAltText("photo.png", { exact: true }).waitFor();
  await assertAccessible(page);
  await shot(page, "webmail-viewer-phone");
  await anna.keys("ArrowLeft");
  await page.getByRole("dialog").getByAltText("Photo.png", { exact: true }).waitFor();
  await anna.keys("Escape");
  await first.and(page.locator(":focus")).waitFor();
});

scenario("Ctrl+P prints the conversation in local time, and the browser's menu prints the page", async () => {
  await start();
  await anna.put("inbox", { subject: "Plan", id: "plan", text: "The plan is attached.", to: "anna@example.test, Bob <bob@example.test>", isRead: true, files: [{ name: "Plan.pdf", type: "application/pdf", bytes: "x" }] });
  await read({ subject: "Re: Plan", answers: "plan", date: "Mon, 21 Dec 2026 01:47:55 -0500", html: `${"<p>A line</p>".repeat(80)}<p>The end</p>` });
  await anna.shown.getByRole("button", { name: /To: me; Bob.*The plan is attached.*has attachment/ }).waitFor();
  await shot(page, "webmail-collapsed");
  await page.evaluate(() => document.addEventListener("load", ({ target }) => {
    target.contentWindow?.addEventListener("beforeprint", () => (globalThis.printed = target.contentDocument.body.textContent));
  }, true));
  await anna.text().getByText("A line").first().click();
  await anna.keys("Control+p");
  const printed = await until(() => page.evaluate(() => globalThis.printed));
  assert.match(printed, /The plan is attached.*21 Dec 2026, 07:47.*The end/s);
  assert.doesNotMatch(printed, /UTC/);
  const pdf = await page.pdf();
  assert.ok(pdf.toString("latin1").match(/\/Type \/Page\b/g).length >= 3);
});

scenario("the dark theme keeps the hue of text and highlights, and the original colours can be shown", async () => {
  await start();
  await page.emulateMedia({ colorScheme: "dark" });
  await read({
    subject: "From Outlook",
    html: `<style>p { color: black; margin: 0 } a:link { color: #0563c1 }</style><p>Dear Anna,</p><p style="color:#c00000">My answers are in red.</p>
      <p style="color:#1f497d">See <a href="https://paper.example/">the offer</a>, <span style="background:yellow">by Friday</span>.</p>`,
  });
  const colourOf = (text) => anna.text().getByText(text).evaluate((element) => {
    const canvas = Object.assign(new OffscreenCanvas(1, 1).getContext("2d"), { fillStyle: getComputedStyle(element).color });
    canvas.fillRect(0, 0, 1, 1);
    return [...canvas.getImageData(0, 0, 1, 1).data].slice(0, 3);
  });
  await anna.text().locator('html[data-sheet="dark"]').waitFor();
  await eventually(async () => assert.ok((await colourOf("Dear Anna")).every((channel) => channel > 200)));
  await eventually(async () => {
    const [red, green] = await colourOf("in red");
    assert.ok(red > 230 && green < 150, `${red} ${green}`);
  });
  await becomes(() => colourOf("by Friday"), [31, 73, 125]);
  await shot(page, "webmail-outlook-dark");
  await choose("More actions for this message", "Show original colours");
  await anna.text().locator('html[data-sheet="light"]').waitFor();
  await becomes(() => colourOf("Dear Anna"), [0, 0, 0]);
  await choose("More actions for this message", "Show with dark background");
  await anna.text().locator('html[data-sheet="dark"]').waitFor();
  await becomes(() => colourOf("by Friday"), [31, 73, 125]);
});

scenario("the sender can be added to the contacts, blocked and searched for, and a list can be left", async () => {
  await start();
  const more = ["X-Priority: 5 (Lowest)", "List-Unsubscribe: <javascript:alert(1)>, <mailto:leave@news.example?subject=Stop>, <https://news.example/leave>"];
  const news = { subject: "News", name: "Erik Lund", from: "erik@news.example", more };
  await read({ ...news, subject: "Spam" }, "junk");
  await anna.shown.getByText("Low importance").waitFor();
  await expect(note("mailing list")).toHaveCount(0);
  await read(news);
  await expect(anna.shown.getByRole("link", { name: "Unsubscribe at news.example" })).toHaveAttribute("href", "https://news.example/leave");

  await choose("Erik Lund", "Add to contacts");
  await anna.notice("Erik Lund was added to your contacts.").waitFor();
  await choose("Erik Lund", "Add to contacts");
  await anna.notice("Erik Lund is already in your contacts.").waitFor();
  const blocked = async () => (await (await anna.context.request.get(`${URL}/api/v1/session/senders`)).json()).block;
  await choose("Erik Lund", "Block sender");
  await anna.notice("will go to Junk").waitFor();
  await becomes(blocked, ["erik@news.example"]);
  await anna.keys("z");
  await until(async () => (await blocked()).length === 0);
  await choose("More actions for this message", "Create task");
  await anna.notice("Task created.").waitFor();

  const subject = page.getByLabel("Subject", { exact: true });
  const opensEditor = async (expected) => {
    await expect(subject).toHaveValue(expected);
    await subject.press("Escape");
    await subject.waitFor({ state: "detached" });
  };
  await anna.button("Unsubscribe by email").click();
  await opensEditor("Stop");
  await choose("More actions for this message", "Forward as attachment");
  await opensEditor("Fwd: News");
  await choose("More actions for this message", "Edit as new");
  await opensEditor("News");

  await choose("Erik Lund", "Show mail from this sender");
  await page.getByText("1 result", { exact: true }).waitFor();
  await anna.row(/Erik Lund.*News/).click();
  await choose("Erik Lund", "Create rule");
  await page.waitForURL(/\/settings\/rules/);
});
