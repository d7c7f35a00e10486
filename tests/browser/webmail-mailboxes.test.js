// Tests the message list and the reading pane in the user's own, a delegated and a shared mailbox.
import { after, before } from "node:test";

import { assertAccessible, launch, shot } from "./browser.js";
import { picture } from "./letters.js";
import { MAILBOXES, recordNotifications } from "./mailboxes.js";
import { newUser } from "./new-users.js";
import { API, letter, reader, URL } from "./reading.js";
import { expect, scenario } from "./scenario.js";

const PHONE = { viewport: { width: 390, height: 780 }, hasTouch: true, isMobile: true };

let browser;

before(async () => {
  browser = await launch();
});
after(() => browser?.close());

/** Signs in a new user anna. The result's helpers act on a mailbox of the given kind. */
async function openMailbox(kind, options) {
  await newUser("anna");
  const { user, name } = await MAILBOXES[kind]();
  const anna = await reader(browser, "anna", options);
  const { accounts } = await (await anna.context.request.get(`${URL}/jmap/session`)).json();
  const accountId = Object.keys(accounts).find(
    (id) => accounts[id].name === `${user}@example.test`,
  );
  const call = (method, args) => anna.call(method, { accountId, ...args });
  const folders = (await call("Mailbox/get")).list;
  const folderId = (role) => folders.find((folder) => folder.role === role).id;
  const get = async (id) =>
    (await call("Email/get", { ids: [id], properties: ["keywords", "mailboxIds"] })).list[0];
  return {
    ...anna,
    name,
    async add(role, message, keywords = {}) {
      const upload = await anna.context.request.post(`${URL}/jmap/upload/${accountId}`, {
        headers: { "x-posthouse-request": "1", "content-type": "message/rfc822" },
        data: Buffer.from(letter(message)),
      });
      const email = {
        blobId: (await upload.json()).blobId,
        mailboxIds: { [folderId(role)]: true },
        keywords,
      };
      return (await call("Email/import", { emails: { email } })).created.email.id;
    },
    keywordsOf: async (id) => Object.keys((await get(id)).keywords).sort(),
    async roleOf(id) {
      const { mailboxIds } = await get(id);
      return folders.find((folder) => mailboxIds[folder.id]).role;
    },
    prefer: (singleton) => anna.call("Preferences/set", { update: { singleton } }),
    async visit(role = "inbox") {
      await anna.page.goto(`${URL}/mail/${accountId}/${role}`);
      await anna.list.getByRole("row").first().waitFor();
    },
  };
}

async function enableAutomaticReplies(context) {
  const update = { singleton: { isEnabled: true, textBody: "Away" } };
  const using = ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:vacationresponse"];
  await context.request.post(API, {
    headers: { "x-posthouse-request": "1" },
    data: { using, methodCalls: [["VacationResponse/set", { accountId: "me", update }, "0"]] },
  });
}

for (const kind of ["delegated", "shared"]) {
  scenario(`personal features cover the open ${kind} mailbox`, async () => {
    const anna = await openMailbox(kind);
    const { page, name } = anna;
    const title = page.getByRole("heading", { level: 1 });
    const banner = page.getByText("Automatic replies are on.");
    await anna.context.addInitScript(recordNotifications);
    await anna.prefer({
      notifyNewMail: true,
      labels: [{ keyword: "label-urgent", name: "Urgent", colour: "red" }],
    });
    await enableAutomaticReplies(anna.context);
    await anna.put("inbox", { subject: "Personal" });
    await anna.add("inbox", { subject: "Order" }, { "label-urgent": true });
    await anna.add("trash", { subject: "Obsolete" });

    await page.goto(URL);
    await banner.waitFor();
    await expect(page).toHaveTitle(/^\(1\)/);
    const folders = page.locator("details", { hasText: name });
    await folders.getByRole("link", { name: /^Inbox/ }).click();
    await anna.row(/Order/).waitFor();
    await expect(title).toHaveAccessibleName(`Inbox ${name}`);
    await expect(banner).toBeHidden();
    await expect(page).toHaveTitle(/^\(2\)/);

    await anna.add("inbox", { subject: "Complaint" });
    await expect(page).toHaveTitle(/^\(3\)/);
    const notifications = () =>
      page.evaluate(() => globalThis.notifications.map(({ title, body }) => [title, body]));
    await expect.poll(notifications).toEqual([[`${name}: Carla Weiss`, "Complaint"]]);

    await page.getByRole("link", { name: "Urgent" }).click();
    await expect(title).toHaveAccessibleName(`Urgent ${name}`);
    await expect.poll(anna.subjects).toEqual(["Order"]);

    await folders.getByRole("link", { name: "Trash" }).click();
    await anna.row(/Obsolete/).waitFor();
    await assertAccessible(page);
    await shot(page, `mailboxes-heading-${kind}`);
    await anna.button("Empty").click();
    await expect(page.getByRole("dialog")).toContainText(
      kind === "shared" ? "can be recovered for" : "You cannot recover items from this mailbox",
    );
    await anna.button("Cancel").click();

    await page.evaluate(() => globalThis.notifications[0].onclick());
    await anna.heading("Complaint").waitFor();
  });
}

for (const kind of Object.keys(MAILBOXES)) {
  scenario(`the user chooses when mail in the ${kind} mailbox is marked as read`, async () => {
    const anna = await openMailbox(kind);
    const { page } = anna;
    const setting =
      kind === "own" ? "Mark as read in my mailbox" : "Mark as read in other mailboxes";
    const id = await anna.add("inbox", { subject: "Order" });
    const choose = async (label) => {
      await page.getByRole("link", { name: "Settings" }).click();
      await page.getByLabel(setting).selectOption({ label });
      if (label === "Never") await shot(page, "mailboxes-settings");
      await page.goBack();
    };
    const open = async () => {
      await anna.row(/Order/).click();
      await anna.text().getByText("Hello.").waitFor();
    };
    // Changes are sent in order, so a stored star shows that no earlier change is outstanding.
    const expectUnread = async () => {
      await anna.keys("s");
      await expect.poll(() => anna.keywordsOf(id)).toEqual(["$flagged"]);
      await anna.keys("s");
      await expect.poll(() => anna.keywordsOf(id)).toEqual([]);
    };
    const expectRead = async () => {
      await expect.poll(() => anna.keywordsOf(id)).toEqual(["$seen"]);
      await anna.keys("Shift+U");
      await expect.poll(() => anna.keywordsOf(id)).toEqual([]);
    };
    await anna.visit();

    await choose("Never");
    await open();
    await expectUnread();
    await anna.keys("u");
    await expectUnread();
    await open();
    await page
      .getByRole("region", { name: "Reading" })
      .getByRole("button", { name: "Mark as read" })
      .click();
    await expectRead();

    await choose("When I leave the message");
    await open();
    await expectUnread();
    await anna.keys("Shift+U");
    await expectUnread();
    await open();
    await expectUnread();
    await anna.keys("u");
    await expectRead();

    await choose("After 3 seconds");
    await open();
    await expectRead();
  });
}

for (const kind of Object.keys(MAILBOXES)) {
  scenario(
    `a colleague's labels in the ${kind} mailbox can be seen, found and changed`,
    async () => {
      const anna = await openMailbox(kind);
      const { page } = anna;
      const order = await anna.add(
        "inbox",
        { subject: "Order" },
        { "label-on-hold": true, other: true },
      );
      const invoice = await anna.add("inbox", { subject: "Invoice" });
      await anna.visit();
      await expect(anna.row(/Order/).locator(".mail-label")).toHaveText(["On hold"]);
      await page.getByRole("link", { name: "On hold" }).click();
      await expect.poll(anna.subjects).toEqual(["Order"]);
      await shot(page, `mailboxes-labels-${kind}`);
      await page.goBack();
      await anna.row(/Invoice/).waitFor();
      await page.getByRole("searchbox").fill('label:"on hold"');
      await expect.poll(anna.subjects).toEqual(["Order"]);

      await anna.visit();
      await anna.row(/Order/).getByRole("checkbox").click();
      await anna.keys("l");
      await page.getByRole("checkbox", { name: "On hold" }).uncheck();
      await expect.poll(() => anna.keywordsOf(order)).toEqual(["other"]);
      await page.getByLabel("New label").fill("緊急");
      await anna.button("Add").click();
      await expect.poll(() => anna.keywordsOf(order)).toHaveLength(2);
      // Without her settings, anna sees the label as a colleague does.
      await anna.prefer({ labels: [] });
      await anna.visit();
      await expect(anna.list.locator(".mail-label")).toHaveText(["緊急"]);
      expect(await anna.keywordsOf(invoice)).toEqual([]);
    },
  );
}

/** Moves a finger sideways over a row, and returns a function that lifts it. */
async function drag(row, distance) {
  await expect(row).toHaveCSS("touch-action", "pan-y pinch-zoom");
  const session = await row.page().context().newCDPSession(row.page());
  const touch = (type, ...touchPoints) =>
    session.send("Input.dispatchTouchEvent", { type, touchPoints });
  const box = await row.boundingBox();
  const x = box.x + box.width / 2;
  const y = box.y + box.height / 2;
  await touch("touchStart", { x, y });
  for (const part of [0.5, 1]) await touch("touchMove", { x: x + distance * part, y });
  return () => touch("touchEnd");
}

for (const kind of Object.keys(MAILBOXES)) {
  scenario(`a swipe archives or deletes a row in the ${kind} mailbox`, async () => {
    const anna = await openMailbox(kind, PHONE);
    const { page } = anna;
    const other = await anna.add("inbox", { subject: "Invoice" });
    const id = await anna.add("inbox", { subject: "Order" });
    await anna.add("trash", { subject: "Obsolete" });
    await anna.visit();
    await (
      await drag(anna.row(/Invoice/), 60)
    )();

    for (const [distance, role] of [
      [160, "archive"],
      [-160, "trash"],
    ]) {
      const lift = await drag(anna.row(/Order/), distance);
      await page.locator(".mail-swipe[data-triggered]").waitFor();
      await assertAccessible(page);
      await shot(page, `mailboxes-swipe-${kind}-${role}`);
      await lift();
      await expect.poll(() => anna.roleOf(id)).toBe(role);
      await anna.button("Undo").tap();
      await expect.poll(() => anna.roleOf(id)).toBe("inbox");
    }
    expect(await anna.roleOf(other)).toBe("inbox");
    await anna.row(/Invoice/).tap();
    await anna.heading("Invoice").waitFor();

    await anna.visit("trash");
    await (
      await drag(anna.row(/Obsolete/), -160)
    )();
    await page.getByRole("dialog", { name: "Delete permanently?" }).waitFor();
  });
}

scenario("plain text can be displayed in a fixed-width font", async () => {
  const anna = await openMailbox("own");
  await anna.add("inbox", { subject: "Report", text: "Item   Count\nWWW        1\niii       22" });
  await anna.add("inbox", { subject: "Letter", html: "<p>Dear Anna</p>" });
  const open = async (subject, text) => {
    await anna.row(subject).click();
    return anna.text().getByText(text);
  };
  await anna.visit();
  await expect(await open(/Report/, "Count")).toHaveCSS("font-family", /sans-serif/);
  await anna.page.getByRole("link", { name: "Settings" }).click();
  await anna.page.getByRole("switch", { name: "Fixed-width font" }).press("Space");
  await assertAccessible(anna.page);
  await anna.page.goBack();
  await expect(await open(/Report/, "Count")).toHaveCSS("font-family", /monospace/);
  await expect(await open(/Letter/, "Dear Anna")).toHaveCSS("font-family", /sans-serif/);
});

scenario("a 700-pixel message fits a phone at its full text size", async () => {
  const anna = await openMailbox("own", PHONE);
  const text =
    "Please be at the gate forty minutes before departure and show the code below at the security check.";
  const image = (width, height) =>
    `<img src="cid:logo" width="${width}" height="${height}" alt="">`;
  const files = [
    {
      name: "logo.png",
      type: "image/png",
      cid: "logo",
      bytes: picture(40, 40, [0, 40, 90], [90, 160, 220]),
    },
  ];
  const layouts = {
    Block: `<div style="width:700px;min-width:700px;padding:20px">${text}</div>`,
    Tables: `<table width="700"><tr><td width="700">${image(700, 100)}<table style="width:680px"><tr>
      <td width="340">${image(340, 60)}</td><td width="340">${image(340, 60)}</td></tr>
      <tr><td colspan="2">${text}</td></tr></table></td></tr></table>`,
  };
  for (const [subject, html] of Object.entries(layouts)) {
    await anna.add("inbox", { subject, html, files });
    await anna.visit();
    await anna.row(subject).tap();
    await anna.text().getByText(text).waitFor();
    const measure = () =>
      anna.shown.locator("iframe").evaluate((frame) => ({
        scale: frame.getBoundingClientRect().width / frame.offsetWidth,
        overflow: frame.contentDocument.documentElement.scrollWidth - frame.clientWidth,
      }));
    await expect.poll(measure, subject).toEqual({ scale: 1, overflow: 0 });
    await shot(anna.page, `mailboxes-reflow-${subject}`);
  }
  const banner = await anna.text().locator("img").first().boundingBox();
  expect(banner.width / banner.height).toBeCloseTo(7, 1);
});

scenario("a row does not shorten the name of a team", async () => {
  const anna = await openMailbox("shared");
  await anna.add("inbox", { subject: "Order", id: "order" });
  await anna.add("sent", {
    subject: "Re: Order",
    answers: "order",
    name: anna.name,
    from: "support@example.test",
  });
  await anna.visit();
  await expect(anna.list.locator(".mail-row-who")).toHaveText("Carla, Example Support");
});

for (const kind of Object.keys(MAILBOXES)) {
  scenario(`rows in the ${kind} mailbox have marks`, async () => {
    const anna = await openMailbox(kind, PHONE);
    const cases = [
      [{ subject: "Ordinary" }, {}, []],
      [{ subject: "Passed on" }, { $forwarded: true }, ["forward"], /Forwarded/],
    ];
    for (const [message, keywords] of cases) await anna.add("inbox", message, keywords);
    await anna.visit();
    for (const [{ subject }, , icons, name = /./] of cases.reverse()) {
      const row = anna.row(subject);
      await expect(row).toHaveAccessibleName(name);
      const marks = row.locator(".mail-row-text > div > [data-icon]:not([data-icon=clip])");
      expect(await marks.evaluateAll((all) => all.map((mark) => mark.dataset.icon))).toEqual(icons);
    }
    await assertAccessible(anna.page);
    await shot(anna.page, `mailboxes-marks-${kind}`);
  });
}
