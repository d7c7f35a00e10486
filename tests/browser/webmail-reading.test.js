// Reading, sorting and finding mail, by keys, mouse and finger. Needs the user admin with POSTHOUSE_PASSWORD.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, assertFits, DESK, finish, launch, PHONE, shot } from "./browser.js";
import { ORDINARY } from "./letters.js";
import { newUser } from "./new-users.js";
import { API, hold, interceptApi, reader, until } from "./reading.js";
import { expect, scenario } from "./scenario.js";
import { becomes, eventually } from "./waiting.js";

let browser, anna, page;
before(async () => { browser = await launch(); });
after(() => browser?.close());

async function start() {
  await newUser("anna");
  anna = await reader(browser, "anna");
  ({ page } = anna);
}

const subjects = (...wanted) => becomes(anna.subjects, wanted);
const hasFocus = (what) => until(() => what.evaluate((element) => element === document.activeElement));
const link = (name) => page.getByRole("navigation", { name: "Folders" }).getByRole("link", { name });
const dialog = () => page.getByRole("dialog");
const prefer = (singleton) => anna.call("Preferences/set", { update: { singleton } });
const addFolder = async (name) => (await anna.call("Mailbox/set", { create: { folder: { name } } })).created.folder.id;

async function menuOf(folder, item) {
  await anna.button(`More actions for ${folder}`).click();
  await page.getByRole("menuitem", { name: item }).click();
}

scenario("the inbox in light and dark, on a phone, and from right to left", async () => {
  await start();
  await anna.put("inbox", { ...ORDINARY.receipt, isRead: true }, { ...ORDINARY.table, isRead: true }, ORDINARY.newsletter,
    { subject: "שלום מחיפה", name: "דנה לוי", from: "dana@port.example", text: "המשלוח יצא הבוקר." },
    { subject: "Offer for the new catalogue", id: "offer", text: "Dear Anna,\n\nhere is our offer for 2,000 copies.", isRead: true });
  await anna.put("sent", { subject: "Re: Offer for the new catalogue", name: "Anna Example", from: "anna@example.test", to: "carla@paper.example", answers: "offer", text: "Could you do it on heavier paper?", isRead: true });
  await anna.put("inbox", {
    subject: "Re: Offer for the new catalogue", answers: "offer", files: [{ name: "Offer 118.pdf", type: "application/pdf", bytes: "%PDF-1.4\n".repeat(9000) }],
    text: "Dear Anna,\n\nyes, 150 grams are possible at the same price if you order by Friday. The new offer is attached.\n\nBest wishes\nCarla\n\n> Could you do it on heavier paper?",
  }, { subject: "Lunch on Thursday?", name: "Chen Example", from: "chen@example.test", text: "The new place by the river has opened. Shall we try it at noon?" });
  await anna.visit();
  await until(async () => (await page.title()) === "(4) Mail – Posthouse");
  await anna.row(/^unread, Carla, me, Re: Offer for the new catalogue, .*, has attachment, 3 messages$/).click();
  await anna.text().getByText("150 grams").waitFor();
  await link("Inbox, 3 unread").waitFor();
  await shot(page, "webmail-mail");
  await assertAccessible(page);
  await page.emulateMedia({ colorScheme: "dark" });
  await anna.text().locator('html[data-sheet="dark"]').waitFor();
  await shot(page, "webmail-mail-dark");
  await assertAccessible(page);
  await anna.keys("?");
  await dialog().getByText("Next conversation").waitFor();
  await assertAccessible(page);
  await anna.keys("Escape");
  await page.emulateMedia({ colorScheme: "light" });

  await page.setViewportSize(PHONE);
  await anna.list.waitFor({ state: "hidden" });
  await anna.text().locator('html[data-sheet="light"]').waitFor();
  await assertFits(page);
  await shot(page, "webmail-phone-message");
  await anna.button("Back to the list").click();
  await anna.row(/Lunch/).waitFor();
  await shot(page, "webmail-phone");
  await assertAccessible(page);
  await anna.button("Folders").click();
  await link("Sent").click();
  await anna.row(/^To: carla@paper.example/).waitFor();
  await link("Sent").waitFor({ state: "hidden" });
  await page.goBack();

  await page.setViewportSize(DESK);
  await anna.row(/שלום/).click();
  await expect(anna.heading("שלום").locator("bdi")).toHaveCSS("direction", "rtl");
  // as a language that is written so does
  await page.evaluate(() => (document.documentElement.dir = "rtl"));
  await eventually(async () => {
    const lefts = await Promise.all([anna.shown, anna.list, link("Sent")].map(async (part) => (await part.boundingBox()).x));
    assert.deepEqual(lefts, [...lefts].sort((a, b) => a - b));
  });
  await anna.text().getByText("המשלוח").waitFor();
  await assertFits(page);
  await shot(page, "webmail-right-to-left");
});

scenario("keys alone open, archive, delete, star, move and undo, also from within a message", async () => {
  await start();
  const [third, second, first] = await anna.put("Keys", ...["Third", "Second", "First"].map((subject) => ({ subject, text: `Text of ${subject}` })));
  await anna.visit("Keys");
  await hasFocus(anna.list);
  await anna.keys("Enter");
  await hasFocus(anna.heading("First"));
  await until(async () => (await anna.email(first)).keywords.$seen);
  // the next one is ready, but not read by that
  await until(async () => page.frames().some((frame) => frame.url().includes(`/${second}?`)));
  assert.deepEqual((await anna.email(second)).keywords, {});
  await anna.text().getByText("Text of First").click();
  await anna.keys("e");
  await hasFocus(anna.heading("Second"));
  await subjects("Second", "Third");
  await anna.isIn(first, "archive");
  await anna.keys("z");
  await subjects("First", "Second", "Third");
  await anna.isIn(first, "Keys");

  await anna.keys("s", "j", "#");
  await anna.isIn(third, "trash");
  await anna.row(/Second.*starred/).waitFor();
  await anna.keys("Shift+U");
  await hasFocus(anna.list);
  await anna.row(/^unread.*Second/).waitFor();
  await anna.keys("!");
  await anna.isIn(second, "junk");
  await becomes(async () => (await anna.email(second)).keywords, { $flagged: true });
  await anna.keys("z");
  await subjects("First", "Second");
  await anna.keys("Home", "x", "ArrowDown", " ", "v");
  await dialog().getByLabel("Folder", { exact: true }).fill("arch");
  await assertAccessible(page);
  await anna.keys("Enter");
  await anna.notice("2 messages moved to Archive").waitFor();
  await page.getByText("This folder is empty.").waitFor();
  await anna.keys("g", "a");
  await subjects("First", "Second");

  await anna.keys("?");
  await dialog().getByRole("switch").uncheck();
  await anna.keys("Escape");
  await hasFocus(anna.list);
  await anna.keys("x", "ArrowDown", " ");
  await becomes(() => anna.list.getByRole("row", { selected: true }).locator(".mail-row-subject").allInnerTexts(), ["Second"]);
  await until(async () => (await anna.call("Preferences/get", {})).list[0].keys === false);
});

scenario("a conversation is whole, and what is done to it stays within the folder", async () => {
  await start();
  const [old] = await anna.put("archive", { subject: "Roof", id: "roof", text: "It leaks.", isRead: true });
  const [twin, , earlier, later] = await anna.put("Talks", { subject: "Twin A", id: "twin" }, { subject: "Twin B", id: "twin" },
    { subject: "Re: Roof", answers: "roof", text: "Since when?" }, { subject: "Re: Roof", answers: "roof", text: "Since Monday." });
  await anna.put("Talks", { subject: "Something else", answers: "roof" });
  await anna.visit("Talks");
  await subjects("Something else", "Re: Roof", "Twin B", "Twin A");
  await anna.row(/Roof.*3 messages/).click();
  await anna.shown.getByRole("button", { name: /It leaks/ }).waitFor();

  // one message goes, and the row stays, before the node has said a word
  const release = await hold(page, /mailboxIds":\{/);
  await anna.button("More actions for this message").last().click();
  await page.getByRole("menuitem", { name: "Delete this message" }).click();
  await anna.row(/Roof.*2 messages/).getByText("Since when?").waitFor();
  await anna.text().getByText("Since when?").waitFor();
  release();
  await anna.isIn(later, "trash");
  await anna.keys("z");
  await anna.row(/Roof.*3 messages/).waitFor();

  await anna.keys("#");
  await anna.notice("2 messages moved to Trash").waitFor();
  await anna.isIn(earlier, "trash");
  await anna.isIn(old, "archive");
  await anna.heading("Twin B").waitFor();
  await anna.keys("#");
  await subjects("Something else", "Twin A");
  await anna.isIn(twin, "Talks");

  await prefer({ conversations: false });
  await anna.visit("trash");
  await expect(anna.row(/Re: Roof/)).toHaveCount(2);
});

scenario("Reply and Forward act on the expanded message, not on a later one that is collapsed", async () => {
  await start();
  await anna.put("Replies", { subject: "Quote", id: "quote", text: "The price is 900.", isRead: true });
  await anna.put("sent", { subject: "Fwd: Quote", name: "Anna Example", from: "anna@example.test", to: "chen@example.test", answers: "quote", text: "Too expensive.", isRead: true });
  const editor = page.locator(".compose");
  const [original, forward] = ["Carla Weiss", "Anna Example"].map((name) => anna.shown.getByRole("article", { name: `Message from ${name}` }));
  const labelled = (name) => anna.shown.locator(".mail-answers").getByRole("button", { name });
  /** Checks the subject of the message that has just been started, and closes it. */
  const started = async (subject) => {
    await expect(editor.getByLabel("Subject")).toHaveValue(subject);
    await editor.getByLabel("Subject").press("Escape");
    await editor.waitFor({ state: "detached" });
  };
  await anna.visit("Replies");
  await anna.row(/Quote.*2 messages/).click();
  await anna.text().getByText("The price is 900.").waitFor();
  await shot(page, "webmail-reply-buttons");
  await anna.keys("a");
  await started("Re: Quote");
  await labelled("Forward").click();
  await started("Fwd: Quote");

  await anna.shown.getByRole("button", { name: /Too expensive/ }).click();
  await forward.waitFor();
  await anna.keys("r");
  await started("Re: Fwd: Quote");
  for (const [name, subject] of [["Reply", "Re: Quote"], ["Reply all", "Re: Quote"], ["Forward", "Fwd: Quote"]]) {
    await original.getByRole("button", { name, exact: true }).click();
    await started(subject);
  }
  // The keys follow the focus into a message. In the list they act on the message of the row.
  await original.locator("iframe").contentFrame().getByText("The price is 900.").click();
  await anna.keys("r");
  await started("Re: Quote");
  await anna.button("Back to the list").click();
  await hasFocus(anna.list);
  await anna.keys("r");
  await started("Re: Quote");
});

scenario("changes show before the node answers, go in order, and come back when it refuses", async () => {
  await start();
  const [, second, first] = await anna.put("Waiting", { subject: "Three" }, { subject: "Two" }, { subject: "One" });
  await anna.visit("Waiting");
  let release = await hold(page, /Email\/set/);
  await anna.keys("e", "z", "Home", "#", "Home", "e");
  await subjects("Three");
  await link("Waiting, 1 unread").waitFor();
  assert.equal((await anna.folder("Waiting")).totalEmails, 3);
  release();
  await anna.isIn(second, "archive");
  await anna.isIn(first, "trash");

  release = await hold(page, /Email\/set/);
  await anna.keys("e");
  await subjects();
  release(["error", { type: "forbidden" }, "0"]);
  await page.getByRole("alert").getByText("You do not have permission to do this.").waitFor();
  await subjects("Three");
  await link("Waiting, 1 unread").waitFor();
});

scenario("new mail is pushed, announced, and fetched as a change", async () => {
  await start();
  await anna.put("inbox", ...["Oldest", "Older", "Old"].map((subject) => ({ subject })));
  // The page repeats the query for the list's IDs after it has connected. If that query found the new message before the
  // change had arrived, the page would fetch its header, so the query waits until the message has been announced.
  const releaseQueries = await hold(page, /^(?!.*Email\/get).*Email\/query/);
  const listening = page.waitForResponse((answer) => answer.request().postData()?.includes("Email/changes"));
  await anna.visit();
  await listening;
  const known = (await anna.call("Email/query", { filter: { inMailbox: (await anna.folder("inbox")).id } })).ids.at(-1);
  const asked = [];
  const note = (request) => asked.push(request.postData() ?? "");
  page.on("request", note);
  await anna.put("inbox", { subject: "Fresh" });
  await page.locator('[aria-live="polite"]', { hasText: "New message from Carla Weiss: Fresh" }).waitFor({ state: "attached" });
  releaseQueries();
  await anna.row(/^unread, Carla Weiss, Fresh/).waitFor();
  page.off("request", note);
  assert.ok(asked.some((body) => body.includes("Email/changes")));
  // what a neighbour of the cursor needs to be shown, and whether a row is private, may be asked for at any time
  const forRows = asked.filter((body) => body.includes('"Email/') && !body.includes('"isPrivate"'));
  assert.deepEqual(forRows.filter((body) => body.includes(`"${known}"`) || body.includes('"resultOf":"0"')), []);
  // The counters and the changes are separate calls, so the counters can be one push behind.
  await becomes(() => page.title(), `(${(await anna.folder("inbox")).unreadEmails}) Mail – Posthouse`);
});

scenario("a long folder: search goes on when scrolled, all is selected, marked, dragged and brought back", async () => {
  await start();
  await addFolder("Keys");
  const ids = await anna.put("Long", ...Array.from({ length: 70 }, (_, at) => ({ subject: `Report ${at}`, text: `Pallets in hall ${at}` })));
  await anna.put("trash", { subject: "Thrown away", name: "Dora", from: "dora@hall.example", text: "Pallets <b>of</b> old & new" });
  await anna.visit("Long");
  await anna.keys("/");
  await page.keyboard.type("pall");
  await page.getByText("70 results").waitFor();
  await anna.row(/Report 69.*, Long$/).locator("mark", { hasText: "Pall" }).waitFor();
  await anna.button("Include Trash and Junk").click();
  await anna.row(/Thrown away.*, Trash$/).locator(".mail-row-preview:has(mark)", { hasText: "<b>of</b> old & new" }).waitFor();
  await shot(page, "webmail-search");
  await assertAccessible(page);
  await anna.list.press("End");
  await anna.row(/Report 0,/).waitFor();
  await anna.button("Advanced search").click();
  await dialog().getByLabel("From").fill("dora");
  await dialog().getByLabel("Unread").check();
  await assertAccessible(page);
  await dialog().getByRole("button", { name: "Search" }).click();
  await subjects("Thrown away");
  await expect(page.getByRole("searchbox")).toHaveValue("pall from:dora in:anywhere is:unread");
  await page.getByRole("searchbox").fill('"hall 12" -from:dora after:2001-02-03 larger:1k before:soon');
  await page.getByText("Not understood: before:soon").waitFor();
  await page.getByText("No results.").waitFor();
  await anna.button("Advanced search").click();
  await expect(dialog().getByLabel("Since")).toHaveValue("03/02/2001");
  await expect(dialog().getByLabel("Words")).toHaveValue(/before:soon/);
  await dialog().getByLabel("Since").fill("4/2/2001");
  await dialog().getByRole("button", { name: "Search" }).click();
  await dialog().waitFor({ state: "detached" });
  await until(async () => (await page.getByRole("searchbox").inputValue()).includes("after:2001-02-04"));
  await anna.button("Remove Not understood: before:soon").click();
  await anna.button("Remove Larger than: 1k").click();
  await subjects("Report 12");
  await page.reload();
  await subjects("Report 12");
  await expect(page.getByRole("searchbox")).toHaveValue(/^"hall 12" -from:dora/);

  await anna.visit("Long");
  await page.getByRole("checkbox", { name: "Select all" }).click();
  await anna.row(/Report 69/).getByRole("checkbox").click();
  await page.getByText("69 selected").waitFor();
  await anna.button("Mark as read").click();
  await link("Long, 1 unread").waitFor();
  await anna.row(/Report 68/).dragTo(link("Keys"));
  await anna.notice("69 messages moved to Keys").getByRole("button", { name: "Undo" }).waitFor();
  await subjects("Report 69");
  await anna.keys("z");
  await anna.isIn(ids[0], "Long");
  await page.getByText("70 conversations").waitFor();
});

scenario("each of a million rows can be reached, with few requests", async () => {
  await start();
  const TOTAL = 1_000_000;
  const folder = await addFolder("Long");
  let asked = 0;
  // the node's part is played: storing a million takes too long for a test
  await page.route(API, (route) => {
    const calls = route.request().postDataJSON().methodCalls;
    if (!calls.some(([name, args]) => name === "Email/query" || (args.ids?.[0]?.startsWith("x") && !args.properties.includes("trust")))) return route.fallback();
    let ids;
    const answer = (name, args) => {
      if (name === "Mailbox/get") return { list: [{ id: folder, name: "Long", parentId: null, role: null, myRights: {} }] };
      if (name === "Email/query") return { total: TOTAL, ids: (ids = Array.from({ length: Math.min(args.limit, TOTAL - args.position) }, (_, at) => `x${args.position + at + 1}`)) };
      const email = (id) => ({ threadId: id, mailboxIds: { [folder]: true }, keywords: {}, subject: `Number ${id.slice(1)}`, preview: "", receivedAt: "2020-01-01T00:00:00Z" });
      return { notFound: [], list: (ids = args.ids ?? ids).map((id) => ({ id, ...(name === "Thread/get" ? { emailIds: [id] } : email(id)) })) };
    };
    const methodResponses = calls.map(([name, args, id]) => [name, answer(name, args), id]);
    asked += ids.length;
    return route.fulfill({ json: { methodResponses, sessionState: "" } });
  });
  // the frames that are made ready ask for messages that the node does not have
  await page.route("**/jmap/view/**", (route) => route.fulfill({ contentType: "text/html", body: '<html data-kind="plain">' }));
  await anna.visit("Long");
  await expect(anna.list).toHaveAttribute("aria-rowcount", String(TOTAL));
  const top = () => anna.list.evaluate((list) => {
    const { x, y } = list.getBoundingClientRect();
    return Number(document.elementFromPoint(x + 100, y + 2).closest("[role=row]")?.ariaRowIndex);
  });
  await anna.list.evaluate((list) => (list.scrollTop = list.scrollHeight / 2));
  const middle = await until(async () => (await top()) > 490_000 && top());
  assert.ok(middle < 510_000, `${middle}`);
  await anna.row(`Number ${middle},`).waitFor();
  // the wheel goes row by row there too
  await anna.list.evaluate((list) => (list.scrollTop += 3 * 68));
  await becomes(top, middle + 3);
  await anna.list.evaluate((list) => (list.scrollTop = list.scrollHeight));
  await eventually(async () => {
    const [last, list] = [await anna.row("Number 1000000,").boundingBox(), await anna.list.boundingBox()];
    assert.ok(Math.abs(last.y + last.height - list.y - list.height) < 2);
  });
  await anna.list.press("Home");
  await becomes(top, 1);
  await expect.poll(() => anna.list.getByRole("row").count()).toBeLessThan(30);
  assert.ok(asked < 4000, `${asked} ids`);
});

scenario("in German, for an administrator, while older mail is still being indexed", async () => {
  await newUser("erika", { rights: "full" });
  const admin = await reader(browser, "erika", { locale: "de-DE" });
  await admin.put("inbox", { subject: "Größenänderung" });
  await admin.visit();
  await admin.page.getByRole("link", { name: "Posteingang, 1 ungelesen" }).waitFor();
  await interceptApi(admin.page, async (route) => {
    if (!route.request().postData().includes('"text"')) return route.fallback();
    const json = await (await route.fetch({ headers: await route.request().allHeaders() })).json();
    json.methodResponses[0][1].isIncomplete = true;
    await route.fulfill({ json });
  });
  await admin.page.getByRole("searchbox").fill("größen");
  const hint = admin.page.getByText("Ältere Nachrichten werden noch");
  await hint.waitFor();
  await admin.page.unrouteAll({ behavior: "ignoreErrors" });
  await hint.waitFor({ state: "detached" });
  await admin.row(/Größenänderung.*Posteingang$/).waitFor();
  await admin.button("Menü von Erika Example").click();
  await expect(admin.page.getByRole("menuitem", { name: "Verwaltung" })).toHaveAttribute("href", "/admin");
  await assertAccessible(admin.page);
});

scenario("folders are made, renamed, moved, shared, emptied and removed", async () => {
  await start();
  await newUser("bob");
  for (const name of ["Keys", "Talks"]) await addFolder(name);
  await anna.put("inbox", { subject: "Present" });
  await anna.put("trash", { subject: "Thrown away" });
  await anna.visit();
  await anna.button("New folder").click();
  await dialog().getByRole("textbox", { name: "Name" }).fill("Keys");
  await anna.keys("Enter");
  await dialog().getByRole("alert").waitFor();
  await dialog().getByRole("textbox", { name: "Name" }).fill("Plans");
  await anna.keys("Enter");
  await menuOf("Plans", "Rename");
  await dialog().getByRole("textbox", { name: "Name" }).fill("Projects");
  await anna.keys("Enter");
  await menuOf("Projects", "Move to");
  await dialog().getByLabel("Into").selectOption("Talks");
  await anna.button("Move").click();
  await anna.button("Folders in Talks").waitFor();
  await becomes(async () => (await anna.folder("Projects")).parentId, (await anna.folder("Talks")).id);

  await anna.put("Projects", { subject: "Bridge", text: "For Bob too" });
  await menuOf("Projects", "Share");
  await dialog().getByRole("combobox", { name: "Share with" }).fill("bob");
  await page.getByRole("option", { name: /Bob Example/ }).click();
  await until(async () => (await anna.folder("Projects")).shareWith);
  await assertAccessible(page);

  const bob = await reader(browser, "bob");
  await bob.put("inbox", { subject: "Drawings" });
  await bob.visit();
  const shared = bob.page.getByRole("list", { name: "anna@example.test" }).getByRole("link");
  await shared.click();
  await bob.row(/Bridge/).click();
  await bob.text().getByText("For Bob too").waitFor();
  await expect(bob.button("Delete")).toBeDisabled();
  await dialog().getByLabel("Permission for Bob Example").selectOption("write");
  await until(async () => Object.values((await anna.folder("Projects")).shareWith)[0].mayAddItems);
  await anna.button("Done").click();
  await until(() => bob.button("Delete").isEnabled());
  await bob.keys("g", "i");
  await bob.row(/Drawings/).dragTo(shared);
  await bob.page.getByText("This folder is empty.").waitFor();
  await link("Projects, 2 unread").waitFor();
  await bob.keys("z");
  await bob.row(/Drawings/).waitFor();
  await finish(bob);

  await link("Projects, 1 unread").waitFor();
  await menuOf("Projects", "Delete folder");
  await dialog().getByText("1 message will be deleted.").waitFor();
  await dialog().getByRole("button", { name: "Delete" }).click();
  await link("Projects").waitFor({ state: "detached" });
  await link("Trash").click();
  await anna.button("Empty").click();
  await dialog().getByRole("button", { name: "Empty" }).click();
  await page.getByText("This folder is empty.").waitFor();
  await until(async () => (await anna.folder("trash")).totalEmails === 0);
});

scenario("emptying the trash spares what was moved meanwhile", async () => {
  await start();
  const inbox = { [(await anna.folder("inbox")).id]: true };
  const [early, late, lost] = await anna.put("trash", { subject: "Saved early" }, { subject: "Saved late" }, { subject: "Not saved" });
  await anna.visit("trash");
  // one is moved after the ids are collected, one while the change is on its way
  const moves = [[/"properties":\["mailboxIds","keywords","snoozed"\]/, early], [/"destroy"/, late]];
  await interceptApi(page, async (route) => {
    if (moves[0]?.[0].test(route.request().postData())) await anna.call("Email/set", { update: { [moves.shift()[1]]: { mailboxIds: inbox } } });
    return route.fallback();
  });
  await anna.button("Empty").click();
  await dialog().getByRole("button", { name: "Empty" }).click();
  await anna.notice("1 message had been moved and was not deleted").waitFor();
  await becomes(async () => await Promise.all([early, late, lost].map(async (id) => (await anna.email(id))?.mailboxIds)), [inbox, inbox, undefined]);
});
