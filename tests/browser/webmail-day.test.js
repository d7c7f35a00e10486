// A day of two colleagues in a cluster, by keyboard alone: Alice at a desk, Dave at the width of a phone, each at another node and signed on by
// a ticket. POSTHOUSE_NODES lists `{ port, pid }` of three nodes, POSTHOUSE_TICKETS the two caches. The first node is killed.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { assertAccessible, assertFits, DESK, launchWithTicket, need, PHONE, shot } from "./browser.js";
import { defer, scenario, step } from "./scenario.js";
import { becomes } from "./waiting.js";

const HOST = "mail.example.test";
const NODES = JSON.parse(need("POSTHOUSE_NODES"));
const TICKETS = JSON.parse(need("POSTHOUSE_TICKETS"));
const USING = ["core", "mail"].map((name) => `urn:ietf:params:jmap:${name}`);

let picture;

async function person(name, node, viewport) {
  // as a name in DNS does, the way leads to another node when this one is gone
  const way = createServer((near) => {
    const far = connect(node.port, "127.0.0.1");
    for (const [one, other] of [[near, far], [far, near]]) one.on("error", () => other.destroy()).pipe(other);
  }).unref();
  await new Promise((listens) => way.listen(0, HOST, listens));
  const profile = mkdtempSync(join(tmpdir(), "posthouse-profile-"));
  // without this the first challenge of a fresh profile fails: the library is loaded by it
  writeFileSync(join(profile, "Local State"), JSON.stringify({ net: { received_http_auth_negotiate_headers: true } }));
  const url = `https://${HOST}:${way.address().port}`;
  const tab = await launchWithTicket(profile, TICKETS[name], url, viewport);
  defer(async () => {
    await tab.context.close();
    rmSync(profile, { recursive: true, force: true });
  });
  const { page } = tab;
  const { keyboard } = page;
  page.setDefaultTimeout(30_000);

  /** Goes there by the Tab key. */
  async function reach(target) {
    await target.waitFor();
    for (let presses = 0; !(await target.evaluate((one) => one === document.activeElement)); presses += 1) {
      assert.ok(presses < 120, `no key leads to ${target}`);
      await keyboard.press("Tab");
    }
  }
  const role = (kind, called, within = page) => within.getByRole(kind, { name: called, exact: typeof called === "string" });
  return {
    ...tab, url, keyboard, reach, role,
    turnTo: (other) => (node = other),
    editor: page.locator(".compose"),
    dialog: page.getByRole("dialog"),
    row: (called) => page.getByRole("grid").getByRole("row", { name: called }),
    letter: () => page.locator('.mail-conversation[data-active] .mail-frame[data-state="shown"] iframe').last().contentFrame(),
    async press(target, key = "Enter") {
      await reach(target);
      await keyboard.press(key);
    },
    async type(target, text) {
      await reach(target);
      await keyboard.type(text);
    },
    async check() {
      await assertFits(page);
      await assertAccessible(page);
    },
    /** Subjects in a folder, as the node has them. */
    subjects: (folder) => page.evaluate(async ([using, inMailboxRole]) => {
      const ids = { resultOf: "0", name: "Email/query", path: "/ids" };
      const methodCalls = [["Email/query", { accountId: "me", filter: { inMailboxRole } }, "0"], ["Email/get", { accountId: "me", "#ids": ids, properties: ["subject"] }, "1"]];
      const headers = { "Content-Type": "application/json", "X-Posthouse-Request": "1" };
      const answer = await fetch("/jmap/api", { method: "POST", headers, body: JSON.stringify({ using, methodCalls }) });
      return (await answer.json()).methodResponses[1][1].list.map(({ subject }) => subject).sort();
    }, [USING, folder]),
  };
}

const area = (who, name) => who.press(who.role("link", name, who.role("navigation", "Areas")));
const gone = (target) => target.waitFor({ state: "detached" });

async function begin(who, to, subject, text) {
  await who.keyboard.press("c");
  await who.type(who.role("combobox", "To", who.editor), `${to}@example.test,`);
  await who.type(who.editor.getByLabel("Subject"), subject);
  await who.type(who.role("textbox", "Message", who.editor), text);
}

async function send(who) {
  await who.keyboard.press("Control+Enter");
  await gone(who.editor);
}

/** Opens the newest conversation of the inbox, once that is this one. */
async function read(who, subject) {
  await area(who, "Mail");
  const newest = who.page.getByRole("grid").getByRole("row").first();
  await newest.filter({ hasText: subject }).waitFor();
  await who.press(who.page.getByRole("grid"), "Home");
  await who.keyboard.press("o");
  await who.page.getByRole("heading", { name: subject, level: 2 }).waitFor();
}

async function undoTime(who, keys) {
  await area(who, "Settings");
  const saved = who.page.waitForResponse((response) => response.request().postData()?.includes("Preferences/set"));
  await who.type(who.page.getByLabel("Undo send period"), keys);
  await saved;
}

scenario("two colleagues work through a day by keyboard, during which a node fails", async () => {
  const alice = await person("alice", NODES[0], DESK);
  const dave = await person("dave", NODES[1], PHONE);
  // Her requests fail while her node is dead.
  alice.expected.push(/net::ERR_|status of 503/);

  await step("both are signed on without typing", async () => {
    for (const [who, name] of [[alice, "Alice Adler"], [dave, "Dave Dunn"]]) {
      await who.page.goto(who.url);
      await who.role("button", `Account menu for ${name}`).waitFor();
      await who.check();
    }
    picture = await dave.page.screenshot({ clip: { x: 0, y: 0, width: 200, height: 56 } });
    await undoTime(alice, "O");
    await alice.check();
    await shot(alice.page, "webmail-settings");
  });

  await step("Dave reads, answers with a picture, takes that back, and sends it", async () => {
    await area(alice, "Mail");
    await begin(alice, "dave", "Stand at the fair", "Which drawing of the pavilion do we take?");
    await send(alice);
    await read(dave, "Stand at the fair");
    await dave.letter().getByText("Which drawing of the pavilion").waitFor();
    await dave.check();

    await dave.keyboard.press("r");
    const text = dave.role("textbox", "Message", dave.editor);
    await dave.type(text, "The old one.");
    await dave.reach(dave.role("toolbar", "Formatting").locator('[tabindex="0"]'));
    const tool = dave.role("button", "Image");
    for (let presses = 0; presses < 30 && !(await tool.evaluate((one) => one === document.activeElement)); presses += 1) await dave.keyboard.press("ArrowRight");
    const [chooser] = await Promise.all([dave.page.waitForEvent("filechooser"), dave.keyboard.press("Enter")]);
    await chooser.setFiles({ name: "drawing.png", mimeType: "image/png", buffer: picture });
    await text.locator("img[data-cid]").waitFor();
    await dave.check();
    await send(dave);
    await dave.role("button", "Undo").waitFor();
    await dave.keyboard.press("z");
    await dave.type(text, "No, the new one. ");
    await send(dave);

    await read(alice, "Stand at the fair");
    await alice.letter().getByText("No, the new one.").waitFor();
    await alice.letter().getByRole("img", { name: "drawing.png" }).evaluate((image) => image.decode());
    await becomes(() => alice.subjects("inbox"), ["Re: Stand at the fair"]);
    await alice.check();
  });

  await step("Alice invites, Dave accepts, and she sees it", async () => {
    const { dialog } = alice;
    await area(alice, "Calendar");
    // An event for today would start at the next full hour, and its reminder would appear at some times of day. Next week it starts at 9:00.
    await alice.role("button", "New event").waitFor();
    await alice.keyboard.press("j");
    await alice.press(alice.role("button", "New event"));
    await alice.type(dialog.getByLabel("Title"), "Rehearsal");
    await alice.type(alice.role("combobox", "Invite", dialog), "dave");
    await alice.role("option", /Dave Dunn/, dialog).waitFor();
    await alice.keyboard.press("Enter");
    await alice.role("img", "Dave Dunn: free", dialog).waitFor();
    await alice.check();
    await alice.press(alice.role("button", "Save and send"));
    await gone(dialog);

    await read(dave, "Rehearsal");
    await dave.press(dave.role("button", "Accept", dave.role("region", "Invitation")));
    await dave.page.getByRole("button", { name: "Accept", pressed: true }).waitFor();
    await dave.check();
    await alice.press(alice.page.locator('[data-key]:has(b:text-is("Rehearsal"))').first());
    await dialog.getByRole("listitem").filter({ hasText: "Dave Dunn" }).getByText("accepted", { exact: true }).waitFor();
    await alice.keyboard.press("Escape");
    await gone(dialog);
  });

  await step("Dave finds the message by the beginning of a word of its text", async () => {
    await area(dave, "Mail");
    await dave.keyboard.press("/");
    await dave.keyboard.type("pavil");
    await dave.page.getByRole("grid").locator("mark", { hasText: /pavil/ }).first().waitFor();
    await gone(dave.row(/Rehearsal/));
    await dave.check();
    await dave.keyboard.press("Escape");
  });

  await step("Alice shares her inbox, and Dave reads in it", async () => {
    await area(alice, "Mail");
    await alice.press(alice.role("button", "More actions for Inbox"));
    const item = alice.role("menuitem", "Share…");
    await item.waitFor();
    for (let presses = 0; presses < 10 && !(await item.evaluate((one) => one === document.activeElement)); presses += 1) await alice.keyboard.press("ArrowDown");
    await alice.keyboard.press("Enter");
    await alice.type(alice.role("combobox", "Share with"), "dave");
    await alice.role("option", /Dave Dunn/).waitFor();
    await alice.keyboard.press("ArrowDown");
    await alice.keyboard.press("Enter");
    await alice.dialog.locator('[aria-busy="false"]').getByText("Dave Dunn").waitFor();
    await alice.check();
    await alice.keyboard.press("Escape");
    await gone(alice.dialog);

    await area(dave, "Mail");
    await dave.press(dave.role("button", "Folders"));
    await dave.press(dave.role("link", /^Inbox/, dave.role("list", "alice@example.test")));
    await dave.row(/Accepted: Rehearsal/).waitFor();
    await dave.check();
  });

  await step("Dave is out of office, and Alice is told", async () => {
    await area(dave, "Settings");
    await dave.press(dave.role("link", "Out of office"));
    await dave.press(dave.role("switch", "Send automatic replies"), "Space");
    await dave.type(dave.role("textbox", "Subject"), "At the fair");
    await dave.type(dave.role("textbox", "Reply text"), "Back on Monday.");
    await dave.check();
    const saved = dave.page.waitForResponse((response) => response.request().method() === "PUT" && response.ok());
    await dave.press(dave.role("button", "Save").first());
    await saved;
    await begin(alice, "dave", "One more question", "Are you there?");
    await send(alice);
    await read(alice, "At the fair");
    await alice.letter().getByText("Back on Monday.").waitFor();
  });

  await step("Alice's node dies while she writes, and an answer of the next one is lost: nothing typed is lost, and it goes once", async () => {
    await begin(alice, "dave", "Last words", "Typed before. ");
    await alice.editor.getByText("Saved", { exact: true }).waitFor();
    await alice.keyboard.type("Typed just before. ");
    process.kill(NODES[0].pid, "SIGKILL");
    await alice.keyboard.type("Typed afterwards.");
    await alice.keyboard.press("Control+Enter");
    // the other node takes the message, and its answer does not come
    let isLost = false;
    await alice.page.route("**/jmap/api", async (route) => {
      if (isLost || !route.request().postData().includes("EmailSubmission/set")) return route.fallback();
      const answer = await route.fetch({ url: `https://127.0.0.1:${NODES[2].port}/jmap/api`, headers: { ...(await route.request().allHeaders()), origin: `https://127.0.0.1:${NODES[2].port}` } });
      isLost = /"undoStatus"/.test(await answer.text());
      return route.abort();
    });
    alice.turnTo(NODES[2]);
    await gone(alice.editor);
    assert.ok(isLost);

    await read(dave, "Last words");
    await dave.letter().getByText("Typed before. Typed just before. Typed afterwards.").waitFor();
    // whatever was sent twice has come when a later message has
    await begin(alice, "dave", "Later words", "The end.");
    await send(alice);
    await read(dave, "Later words");
    const copies = async (who, folder) => (await who.subjects(folder)).filter((subject) => subject === "Last words").length;
    await becomes(async () => [await copies(dave, "inbox"), await copies(alice, "sent"), await copies(alice, "drafts")], [1, 1, 0]);
  });

  await step("Dave chooses German, and who has signed off stays off", async () => {
    await area(dave, "Settings");
    await dave.type(dave.role("combobox", "Language"), "D");
    await dave.press(dave.role("link", "Ihr Konto"));
    await dave.role("heading", "App-Passwörter").waitFor();
    await dave.check();

    await alice.press(alice.role("button", "Account menu for Alice Adler"));
    await alice.role("menuitem", "Sign out").waitFor();
    await alice.keyboard.press("End");
    await alice.keyboard.press("Enter");
    await alice.page.getByLabel("Name or address").waitFor();
    await alice.check();
    await alice.press(alice.role("button", "Use single sign-on"));
    await alice.role("button", "Account menu for Alice Adler").waitFor();
  });
});
