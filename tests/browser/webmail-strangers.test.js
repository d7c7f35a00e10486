// Mail of strangers: the ordinary kind looks right, and the hostile kind, like a page of another origin, can do nothing.
// Needs the user anna with POSTHOUSE_PASSWORD and an empty mailbox.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { after, afterEach, before, test } from "node:test";

import { assertAccessible, assertFits, DESK, launch, shot } from "./browser.js";
import { hostile, ORDINARY, picture } from "./letters.js";
import { API, reader, until, URL } from "./reading.js";

let browser, anna, page, listener, there;
/** Connections that the listener has had, and what it answers. */
let heard = 0;
let served = "";
const dialogs = [];

before(async () => {
  listener = createServer((_, answer) => answer.setHeader("content-type", "text/html").end(served)).on("connection", () => heard++).listen(0, "127.0.0.1");
  await once(listener, "listening");
  there = `http://127.0.0.1:${listener.address().port}`;
  browser = await launch();
  anna = await reader(browser, "anna");
  ({ page } = anna);
  anna.context.on("dialog", (dialog) => dialogs.push(dialog.message()) && dialog.dismiss());
});
afterEach(async () => {
  await page.setViewportSize(DESK);
  await page.emulateMedia({ colorScheme: "light" });
  assert.deepEqual([...anna.complaints.splice(0), ...dialogs, ...(await page.evaluate(() => globalThis.cspViolations))], []);
});
after(async () => {
  await browser?.close();
  listener.close();
});

async function read(letter, folder = "inbox") {
  const [id] = await anna.put(folder, letter);
  await page.goto(`${URL}/mail/${folder}/${id}`);
  await anna.text().locator("body").waitFor();
  return id;
}

async function choose(item) {
  await anna.button("More actions for this message").click();
  await page.getByRole("menuitem", { name: item }).click();
}

/** Sizes of the frame and of what is in it. */
const measure = () => anna.shown.locator("iframe").evaluate((frame) => {
  const { scrollWidth, scrollHeight } = frame.contentDocument.documentElement;
  const [box, room] = [frame, frame.parentElement].map((one) => one.getBoundingClientRect());
  return {
    scale: box.width / frame.offsetWidth, height: box.height, beyond: scrollWidth - frame.clientWidth,
    isWhole: scrollHeight <= frame.clientHeight && Math.abs(box.width - room.width) <= 2 && Math.abs(box.height - room.height) <= 2,
  };
});

test("hostile mail runs nothing, asks nobody, and draws only in its frame", async () => {
  const letter = hostile(there);
  await read(letter);
  await anna.text().getByText("The end").waitFor();
  assert.equal(await anna.heading("Trap").innerText(), letter.subject);
  await anna.shown.getByText(letter.name, { exact: true }).waitFor();
  await anna.shown.getByText("billfdp.exe", { exact: true }).waitFor();
  for (const words of ["First link", "Second link"]) await anna.text().getByText(words).click();
  const [download] = await Promise.all([page.waitForEvent("download"), anna.shown.getByRole("list", { name: "Attachments" }).getByRole("link").first().click()]);
  assert.match(download.suggestedFilename(), /\.html$/);
  await choose("Source");
  await page.getByRole("dialog").getByText("Content-Type: multipart/mixed").waitFor();
  await anna.keys("Escape", "/");
  await page.keyboard.type("trap");
  await anna.row(/Trap/).locator("mark").first().waitFor();
  await anna.row(/Trap/).click();
  await anna.text().getByText("The end").waitFor();

  assert.equal(await anna.shown.locator("iframe").getAttribute("sandbox"), "allow-same-origin allow-popups allow-popups-to-escape-sandbox");
  assert.equal(await anna.text().locator("script, iframe, object, embed, form, input, svg, math, link, base, [onerror], [onload]").count(), 0);
  assert.equal(await page.locator("main img").count(), 0);
  // its cover is magenta, as nothing of ours is
  const hasCover = async (mask) => page.evaluate(async (bytes) => {
    const image = await createImageBitmap(new Blob([Uint8Array.from(atob(bytes), (one) => one.charCodeAt(0))]));
    const canvas = new OffscreenCanvas(image.width, image.height).getContext("2d");
    canvas.drawImage(image, 0, 0);
    return new Uint32Array(canvas.getImageData(0, 0, image.width, image.height).data.buffer).includes(0xffff00ff);
  }, (await page.screenshot({ mask, maskColor: "#000" })).toString("base64"));
  assert.deepEqual([await hasCover([]), await hasCover([anna.shown.locator(".mail-frame")])], [true, false]);
  assert.deepEqual([heard, await page.evaluate(() => globalThis.hacked), anna.context.pages().length], [0, undefined, 1]);
});

test("newsletters and receipts are shown whole at a desk and on a phone, in light and dark", async () => {
  for (const [name, letter] of Object.entries(ORDINARY)) {
    await read(letter);
    for (const colorScheme of ["light", "dark"]) {
      await page.emulateMedia({ colorScheme });
      await until(async () => (await anna.shown.locator("iframe").getAttribute("src")).includes("dark=1") === (colorScheme === "dark"));
      // mail with colours of its own keeps them
      await anna.text().locator(`html[data-sheet="${name === "table" ? colorScheme : "light"}"]`).waitFor();
      for (const width of [1280, 390]) {
        await page.setViewportSize({ width, height: 860 });
        const { scale, height, beyond } = await until(async () => (await measure()).isWhole && measure());
        assert.ok(height > 60 && height < 900 && scale >= 0.595, `${name} at ${width}: ${height} high, scaled by ${scale}`);
        assert.equal(beyond > 2, name === "table", `${name} at ${width} is ${beyond} too wide`);
        if (name === "newsletter") assert.ok(scale === 1 && (await until(() => anna.text().getByRole("img").evaluate((img) => img.naturalWidth))) === 600);
        await assertFits(page);
        await shot(page, `letter-${name}-${width}-${colorScheme}`);
      }
    }
  }
  await anna.text().getByText("Far right").scrollIntoViewIfNeeded();
  assert.ok((await anna.text().getByText("Far right").boundingBox()).x < 390);
});

test("quoted history unfolds, and mail as tall as its window does not grow for ever", async () => {
  await read({ subject: "Quoting", html: `<p>Yes.</p><blockquote type="cite">${"<p>Earlier words</p>".repeat(20)}</blockquote>` });
  const folded = (await measure()).height;
  await anna.text().locator("summary").click();
  await until(async () => (await measure()).height > folded + 400 && (await measure()).isWhole);
  await read({ subject: "Tall", html: '<div style="height:100vh;padding:20px">Top</div><p>The end</p>' });
  await page.evaluate(async () => {
    for (let frames = 0; frames < 30; frames++) await new Promise(requestAnimationFrame);
  });
  assert.ok((await measure()).height < 400);
});

test("attachments, headers, the file of a message, and printing", async () => {
  const id = await read({
    subject: "Papers", html: `<p>Look: <img src="cid:shown"></p>${"<p>A line</p>".repeat(200)}<p>The end</p>`,
    files: [{ name: "shown.png", type: "image/png", bytes: picture(8, 8, [0, 0, 0], [9, 9, 9]), cid: "shown" }, { ...ORDINARY.receipt.files[0], cid: "never-named" }],
  });
  const files = anna.shown.getByRole("list", { name: "Attachments" }).getByRole("listitem");
  await files.getByText("Receipt 20417.pdf").waitFor();
  assert.equal(await files.count(), 1);
  const answer = await anna.context.request.get(URL + (await files.getByRole("link").first().getAttribute("href")));
  assert.equal(answer.headers()["content-type"], "application/pdf");
  assert.match(answer.headers()["content-disposition"], /^inline.*Receipt.*20417\.pdf/);

  const [download] = await Promise.all([page.waitForEvent("download"), choose("Save as file")]);
  assert.equal(download.suggestedFilename(), "Papers.eml");
  assert.match(readFileSync(await download.path(), "utf8"), /^From: Carla Weiss.*--cut--/s);
  await choose("Headers");
  assert.doesNotMatch(await page.getByRole("dialog").getByText("Subject: Papers").innerText(), /--cut/);
  await assertAccessible(page);
  await anna.keys("Escape");

  // what is printed is a document of its own, with all of the text
  await page.evaluate(() => document.addEventListener("load", ({ target }) => {
    target.contentWindow?.addEventListener("beforeprint", () => (globalThis.printed = target.contentDocument.body.textContent));
  }, true));
  await choose("Print");
  assert.match(await until(() => page.evaluate(() => globalThis.printed)), /Papers.*carla@paper\.example.*The end/s, id);
});

test("senders are doubted, Junk says why, and pictures of other servers wait for a yes", async () => {
  await read({ subject: "Urgent", from: "bob@example.test", more: ["X-Posthouse-Rating: junk, 7.5; forged-colleague 6.0; unproven 1.5"] }, "junk");
  await anna.shown.getByText("This message probably does not come from bob@example.test").waitFor();
  await anna.shown.getByRole("note").filter({ hasText: "Why is this in Junk?" }).getByText("Neither SPF nor DKIM authenticates the sender. (+1.5)").waitFor();
  await assertAccessible(page);
  await shot(page, "webmail-junk");
  await read({ subject: "A favour", name: "Bob Example", more: ["X-Posthouse-Rating: pass, 3.0; named-like-colleague 3.0"] });
  await anna.shown.getByText("uses the name of a colleague, but the message comes from the external address carla@paper.example").waitFor();
  await read({ subject: "An offer", more: ["X-Posthouse-External: yes"] });
  await anna.shown.locator("[role=note]:not([data-warning])").getByText("This message comes from outside your organisation.").waitFor();

  const pictured = { subject: "Pictures", html: `<p>See</p><img src="${there}/seen.png" width="40" height="40">` };
  const proven = { ...pictured, more: ["X-Posthouse-Proven: paper.example"] };
  const shows = () => anna.shown.locator('iframe[src*="remote=1"]').waitFor();
  await read(proven);
  await anna.button("Always from this sender").click();
  await shows();
  await until(async () => (await anna.call("Preferences/get", {})).list[0].picturesFrom);
  await read(proven);
  await shows();
  // anybody can write her address
  await read(pictured);
  await anna.button("Show images").waitFor();
  assert.equal(await anna.button("Always from this sender").count(), 0);
  await anna.button("Show images").click();
  await shows();
  await anna.text().getByText("See").waitFor();
  assert.equal(heard, 0);
});

test("a link opens free of the sandbox, one that misleads asks first, and mailto opens the editor", async () => {
  served = "<script>document.title = `ran ${opener} [${document.referrer}]`</script>";
  await read({ subject: "Links", html: `<p><a href="${there}/a">Our shop</a></p><p><a href="${there}/b">https://bank.example</a></p><p><a href="mailto:dora@hall.example?subject=Hall">Write</a></p>` });
  const opens = async (what) => {
    const [tab] = await Promise.all([anna.context.waitForEvent("page"), what.click()]);
    await until(async () => (await tab.title().catch(() => "")) === "ran null []");
    await tab.close();
  };
  await anna.text().getByText("bank.example").click();
  await page.getByRole("dialog", { name: "Suspicious link" }).getByText("127.0.0.1").waitFor();
  assert.equal(heard, 0);
  await opens(anna.button("Open anyway"));
  await opens(anna.text().getByText("Our shop"));
  await anna.text().getByText("Write").click();
  await until(async () => (await page.getByLabel("Subject", { exact: true }).inputValue()) === "Hall");
});

test("a page of another origin can neither change nor frame anything", async () => {
  const [id] = await anna.put("inbox", { subject: "Mine" });
  const body = JSON.stringify({ using: ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:mail"], methodCalls: [["Email/set", { accountId: "me", destroy: [id] }, "0"]] });
  served = `<iframe src="${URL}/"></iframe><iframe src="${URL}/jmap/view/me/${id}"></iframe>
    <form method="post" enctype="text/plain" action="${API}"><input name='${body.slice(0, -1)},"x":"' value='"}'><button>Go</button></form>`;
  const other = await anna.context.newPage();
  await other.goto(there);
  assert.equal(other.frames().length, 3);
  for (const frame of other.frames().slice(1)) assert.match(frame.url(), /^chrome-error:/);
  const outcomes = await other.evaluate(([api, body]) => Promise.all([
    { headers: { "content-type": "application/json", "x-posthouse-request": "1" } }, { mode: "no-cors" },
  ].map((more) => fetch(api, { method: "POST", credentials: "include", body, ...more }).then((answer) => answer.type, () => "refused"))), [API, body]);
  assert.ok(outcomes[0] === "refused" && ["refused", "opaque"].includes(outcomes[1]), `${outcomes}`);
  const [posted] = await Promise.all([other.waitForResponse(API), other.getByRole("button").click()]);
  assert.ok([401, 403].includes(posted.status()), `${posted.status()}`);
  await other.close();
  assert.equal((await anna.email(id)).id, id);
  const cookies = (await anna.context.cookies()).map(({ secure, httpOnly, sameSite }) => ({ secure, httpOnly, sameSite }));
  assert.deepEqual(cookies, [{ secure: true, httpOnly: true, sameSite: "Strict" }]);
});
