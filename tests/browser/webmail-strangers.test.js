// Mail of strangers: the ordinary kind looks right, and the hostile kind, like a page of another origin, can do nothing.
// Needs the user admin with POSTHOUSE_PASSWORD.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before } from "node:test";

import { assertAccessible, assertFits, launch, shot } from "./browser.js";
import { hostile, ORDINARY, picture } from "./letters.js";
import { newUser } from "./new-users.js";
import { otherOrigin } from "./other-origin.js";
import { API, reader, until, URL } from "./reading.js";
import { expect, scenario } from "./scenario.js";
import { becomes, eventually } from "./waiting.js";

let browser, anna, page;
before(async () => { browser = await launch(); });
after(() => browser?.close());

async function start() {
  await newUser("anna");
  anna = await reader(browser, "anna");
  ({ page } = anna);
  anna.context.on("dialog", (dialog) => anna.complaints.push(`a dialog says ${dialog.message()}`) && dialog.dismiss());
}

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

scenario("hostile mail runs nothing, asks nobody, and draws only in its frame", async () => {
  await start();
  const remote = await otherOrigin();
  const letter = hostile(remote.url);
  await read(letter);
  await anna.text().getByText("The end").waitFor();
  await becomes(() => anna.heading("Trap").innerText(), letter.subject);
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

  await expect(anna.shown.locator("iframe")).toHaveAttribute("sandbox", "allow-same-origin allow-popups allow-popups-to-escape-sandbox");
  await expect(anna.text().locator("script, iframe, object, embed, form, input, svg, math, link, base, [onerror], [onload]")).toHaveCount(0);
  await expect(page.locator("main img")).toHaveCount(0);
  // its cover is magenta, as nothing of ours is
  const hasCover = async (mask) => page.evaluate(async (bytes) => {
    const image = await createImageBitmap(new Blob([Uint8Array.from(atob(bytes), (one) => one.charCodeAt(0))]));
    const canvas = new OffscreenCanvas(image.width, image.height).getContext("2d");
    canvas.drawImage(image, 0, 0);
    return new Uint32Array(canvas.getImageData(0, 0, image.width, image.height).data.buffer).includes(0xffff00ff);
  }, (await page.screenshot({ mask, maskColor: "#000" })).toString("base64"));
  await becomes(() => hasCover([]), true);
  assert.equal(await hasCover([anna.shown.locator(".mail-frame")]), false);
  assert.deepEqual([remote.connections, await page.evaluate(() => globalThis.hacked), anna.context.pages().length], [0, undefined, 1]);
});

scenario("newsletters and receipts are shown whole at a desk and on a phone, in light and dark", async () => {
  await start();
  for (const [name, letter] of Object.entries(ORDINARY)) {
    await read(letter);
    for (const colorScheme of ["light", "dark"]) {
      await page.emulateMedia({ colorScheme });
      await until(async () => (await anna.shown.locator("iframe").getAttribute("src")).includes("dark=1") === (colorScheme === "dark"));
      // mail with colours of its own keeps them
      await anna.text().locator(`html[data-sheet="${name === "table" ? colorScheme : "light"}"]`).waitFor();
      for (const width of [1280, 390]) {
        await page.setViewportSize({ width, height: 860 });
        await eventually(async () => {
          const { scale, height, beyond, isWhole } = await measure();
          assert.ok(isWhole, `${name} at ${width} is cut off`);
          assert.ok(height > 60 && height < 900 && scale >= 0.595, `${name} at ${width}: ${height} high, scaled by ${scale}`);
          assert.equal(beyond > 2, name === "table", `${name} at ${width} is ${beyond} too wide`);
          if (name === "newsletter") assert.deepEqual([scale, await anna.text().getByRole("img").evaluate((img) => img.naturalWidth)], [1, 600]);
        });
        await assertFits(page);
        await shot(page, `letter-${name}-${width}-${colorScheme}`);
      }
    }
  }
  await anna.text().getByText("Far right").scrollIntoViewIfNeeded();
  await eventually(async () => assert.ok((await anna.text().getByText("Far right").boundingBox()).x < 390));
});

scenario("quoted history unfolds, and mail as tall as its window does not grow for ever", async () => {
  await start();
  await read({ subject: "Quoting", html: `<p>Yes.</p><blockquote type="cite">${"<p>Earlier words</p>".repeat(20)}</blockquote>` });
  await until(async () => (await measure()).isWhole);
  const folded = (await measure()).height;
  await anna.text().locator("summary").click();
  await until(async () => (await measure()).height > folded + 400 && (await measure()).isWhole);
  await read({ subject: "Tall", html: '<div style="height:100vh;padding:20px">Top</div><p>The end</p>' });
  await page.evaluate(async () => {
    for (let frames = 0; frames < 30; frames++) await new Promise(requestAnimationFrame);
  });
  assert.ok((await measure()).height < 400);
});

scenario("attachments, headers, the file of a message, and printing", async () => {
  await start();
  const id = await read({
    subject: "Papers", html: `<p>Look: <img src="cid:shown"></p>${"<p>A line</p>".repeat(200)}<p>The end</p>`,
    files: [{ name: "shown.png", type: "image/png", bytes: picture(8, 8, [0, 0, 0], [9, 9, 9]), cid: "shown" }, { ...ORDINARY.receipt.files[0], cid: "never-named" }],
  });
  const files = anna.shown.getByRole("list", { name: "Attachments" }).getByRole("listitem");
  await files.getByText("Receipt 20417.pdf").waitFor();
  await expect(files).toHaveCount(1);
  const answer = await anna.context.request.get(URL + (await files.getByRole("link").first().getAttribute("href")));
  assert.equal(answer.headers()["content-type"], "application/pdf");
  assert.match(answer.headers()["content-disposition"], /^inline.*Receipt.*20417\.pdf/);

  const [download] = await Promise.all([page.waitForEvent("download"), choose("Save as file")]);
  assert.equal(download.suggestedFilename(), "Papers.eml");
  assert.match(readFileSync(await download.path(), "utf8"), /^From: Carla Weiss.*--cut--/s);
  await choose("Headers");
  await expect(page.getByRole("dialog").getByText("Subject: Papers")).not.toContainText("--cut");
  await assertAccessible(page);
  await anna.keys("Escape");

  // what is printed is a document of its own, with all of the text
  await page.evaluate(() => document.addEventListener("load", ({ target }) => {
    target.contentWindow?.addEventListener("beforeprint", () => (globalThis.printed = target.contentDocument.body.textContent));
  }, true));
  await choose("Print");
  assert.match(await until(() => page.evaluate(() => globalThis.printed)), /Papers.*carla@paper\.example.*The end/s, id);
});

scenario("senders are doubted, Junk says why, and pictures of other servers wait for a yes", async () => {
  await start();
  const remote = await otherOrigin();
  await read({ subject: "Urgent", from: "bob@example.test", more: ["X-Posthouse-Rating: junk, 7.5; forged-colleague 6.0; unproven 1.5"] }, "junk");
  await anna.shown.getByText("This message probably does not come from bob@example.test").waitFor();
  await anna.shown.getByRole("note").filter({ hasText: "Why is this in Junk?" }).getByText("Neither SPF nor DKIM authenticates the sender. (+1.5)").waitFor();
  await assertAccessible(page);
  await shot(page, "webmail-junk");
  await read({ subject: "A favour", name: "Bob Example", more: ["X-Posthouse-Rating: pass, 3.0; named-like-colleague 3.0"] });
  await anna.shown.getByText("uses the name of a colleague, but the message comes from the external address carla@paper.example").waitFor();
  await read({ subject: "An offer", more: ["X-Posthouse-External: yes"] });
  await anna.shown.locator("[role=note]:not([data-warning])").getByText("This message comes from outside your organisation.").waitFor();

  const pictured = { subject: "Pictures", html: `<p>See</p><img src="${remote.url}/seen.png" width="40" height="40">` };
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
  await expect(anna.button("Always from this sender")).toHaveCount(0);
  await anna.button("Show images").click();
  await shows();
  await anna.text().getByText("See").waitFor();
  assert.equal(remote.connections, 0);
});

scenario("a link opens free of the sandbox, one that misleads asks first, and mailto opens the editor", async () => {
  await start();
  const remote = await otherOrigin("<script>document.title = `ran ${opener} [${document.referrer}]`</script>");
  await read({ subject: "Links", html: `<p><a href="${remote.url}/a">Our shop</a></p><p><a href="${remote.url}/b">https://bank.example</a></p><p><a href="mailto:dora@hall.example?subject=Hall">Write</a></p>` });
  const opens = async (what) => {
    const [tab] = await Promise.all([anna.context.waitForEvent("page"), what.click()]);
    await until(async () => (await tab.title().catch(() => "")) === "ran null []");
    await tab.close();
  };
  await anna.text().getByText("bank.example").click();
  await page.getByRole("dialog", { name: "Suspicious link" }).getByText("127.0.0.1").waitFor();
  assert.equal(remote.connections, 0);
  await opens(anna.button("Open anyway"));
  await opens(anna.text().getByText("Our shop"));
  await anna.text().getByText("Write").click();
  await until(async () => (await page.getByLabel("Subject", { exact: true }).inputValue()) === "Hall");
});

scenario("a page of another origin can neither change nor frame anything", async () => {
  await start();
  const [id] = await anna.put("inbox", { subject: "Mine" });
  const body = JSON.stringify({ using: ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:mail"], methodCalls: [["Email/set", { accountId: "me", destroy: [id] }, "0"]] });
  const remote = await otherOrigin(`<iframe src="${URL}/"></iframe><iframe src="${URL}/jmap/view/me/${id}"></iframe>
    <form method="post" enctype="text/plain" action="${API}"><input name='${body.slice(0, -1)},"x":"' value='"}'><button>Go</button></form>`);
  const other = await anna.context.newPage();
  await other.goto(remote.url);
  await becomes(() => other.frames().slice(1).map((frame) => frame.url().split(":")[0]), ["chrome-error", "chrome-error"]);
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
