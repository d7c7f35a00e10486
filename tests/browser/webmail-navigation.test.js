// Tests favourite folders, the search in all mailboxes, and messages in their own windows.
import { after, before } from "node:test";

import { assertAccessible, assertFits, launch, shot } from "./browser.js";
import { api } from "./console.js";
import { connectMailbox, MAILBOXES } from "./mailboxes.js";
import { newUser } from "./new-users.js";
import { interceptApi, reader, URL } from "./reading.js";
import { expect, scenario, step } from "./scenario.js";

const LAPTOP = { width: 1366, height: 768 };
const PHONE = { width: 390, height: 780 };

let browser;

before(async () => {
  browser = await launch();
});
after(() => browser?.close());

/** Signs in a new user anna. The result has a property for each of these kinds of mailbox. */
async function signIn(kinds = Object.keys(MAILBOXES)) {
  const id = await newUser("anna");
  const created = await Promise.all(kinds.map((kind) => MAILBOXES[kind]()));
  const anna = await reader(browser, "anna", { viewport: LAPTOP });
  for (const [at, kind] of kinds.entries()) anna[kind] = await connectMailbox(anna, created[at]);
  await anna.call("Preferences/set", { update: { singleton: { undoSeconds: 0 } } });
  return { ...anna, id };
}

const minutesAgo = (minutes) => Date.now() - minutes * 60_000;
const menuItem = (page, name) => page.getByRole("menuitem", { name, exact: true });

async function revokeAccess(user, mailbox) {
  await api("DELETE", `/users/${mailbox.id}/folders/0/shares/${user.id}`);
}

async function expectIn(mailbox, id, which) {
  const folder = await mailbox.folder(which);
  await expect
    .poll(async () => (await mailbox.email(id)).mailboxIds)
    .toEqual({ [folder.id]: true });
}

async function sentFrom(mailbox) {
  const filter = { inMailbox: (await mailbox.folder("sent")).id };
  const { ids } = await mailbox.call("Email/query", { filter });
  const { list } = await mailbox.call("Email/get", { ids, properties: ["subject", "from"] });
  return list.map(({ subject, from }) => [subject, from[0].email]);
}

/** The sender of the test messages is external, and their replies must stay on the node. */
const FROM_CHEN = { name: "Chen Example", from: "chen@example.test" };

scenario("favourite folders come from any mailbox, and mailboxes stay collapsed", async () => {
  const anna = await signIn();
  const { page, own, delegated, shared } = anna;
  const sidebar = page.getByRole("navigation", { name: "Folders" });
  const heading = (name) => sidebar.locator("summary", { hasText: name });
  const section = (name) =>
    sidebar.locator("details", { has: page.locator("summary", { hasText: name }) });
  const favourites = sidebar.getByRole("list", { name: "Favourites" }).getByRole("link");
  const names = () => favourites.evaluateAll((links) => links.map((link) => link.ariaLabel));
  const overflow = () => sidebar.evaluate((nav) => nav.scrollHeight - nav.clientHeight);
  const add = async (parent, folder) => {
    await parent
      .getByRole("button", { name: `More actions for ${folder}`, exact: true })
      .first()
      .click();
    await menuItem(page, "Add to favourites").click();
  };
  const maria = await reader(browser, delegated.user);
  await own.put("inbox", { subject: "Personal" });
  await maria.put("Projects", { subject: "Bridge" });
  await shared.put("inbox", { subject: "Order" }, { subject: "Complaint" });
  await anna.visit();

  await step("three mailboxes fit, and collapsed ones show their unread count", async () => {
    await expect(heading(shared.name)).toHaveAccessibleName("Example Support 2 unread");
    await heading(delegated.name).waitFor();
    expect(await overflow()).toBe(0);
  });

  await step(
    "favourites are added and survive a reload, as do the collapsed mailboxes",
    async () => {
      await add(sidebar, "Inbox");
      for (const [{ name }, folder] of [
        [delegated, "Projects"],
        [shared, "Inbox"],
      ]) {
        await heading(name).press("Enter");
        await add(section(name), folder);
      }
      await heading(shared.name).click();
      await heading(own.name).click();
      const stored = async () => (await anna.call("Preferences/get", {})).list[0].expandedSections;
      await expect.poll(stored).toEqual({
        [own.accountId]: false,
        [delegated.accountId]: true,
        [shared.accountId]: false,
      });
      await page.reload();
      await expect
        .poll(names)
        .toEqual([
          "Inbox (Anna Example), 1 unread",
          "Projects (Maria Example), 1 unread",
          "Inbox (Example Support), 2 unread",
        ]);
      await expect(sidebar.locator("details[open] summary")).toHaveText([
        "Favourites",
        delegated.name,
      ]);
      expect(await overflow()).toBe(0);
      await assertAccessible(page);
      await shot(page, "navigation-favourites");
    },
  );

  await step("a favourite opens its folder and accepts dropped rows", async () => {
    await favourites.nth(2).click();
    await anna.row(/Order/).dragTo(favourites.nth(1));
    await expect
      .poll(names)
      .toEqual([
        "Inbox (Anna Example), 1 unread",
        "Projects (Maria Example), 2 unread",
        "Inbox (Example Support), 1 unread",
      ]);
    await page.setViewportSize(PHONE);
    await anna.button("Folders").click();
    await expect(heading("Favourites")).toBeFocused();
    await shot(page, "navigation-favourites-phone");
    await favourites.nth(0).click();
    await anna.row(/Personal/).waitFor();
    await page.setViewportSize(LAPTOP);
  });

  await step(
    "a favourite follows a rename, and disappears with its folder or the access",
    async () => {
      const { id } = await delegated.folder("Projects");
      await maria.call("Mailbox/set", { update: { [id]: { name: "Plans" } } });
      await expect(favourites.nth(1)).toHaveAccessibleName("Plans (Maria Example), 2 unread");
      await maria.call("Mailbox/set", { destroy: [id], onDestroyRemoveEmails: true });
      await maria.put("Successor", { subject: "Tunnel" });
      await sidebar.getByRole("link", { name: /^Successor/ }).waitFor();
      await expect(favourites).toHaveCount(2);
      await add(section(delegated.name), "Inbox");
      await expect(favourites).toHaveCount(3);
      await revokeAccess(anna, delegated);
      await own.put("inbox", { subject: "Later" });
      await expect
        .poll(names)
        .toEqual(["Inbox (Anna Example), 2 unread", "Inbox (Example Support), 1 unread"]);
      await anna.button("More actions for Inbox (Anna Example)").press("Enter");
      await menuItem(page, "Remove from favourites").press("Enter");
      await expect.poll(names).toEqual(["Inbox (Example Support), 1 unread"]);
      await expect(anna.list).toBeFocused();
    },
  );
});

for (const [kind, revoke] of [
  ["delegated", revokeAccess],
  ["shared", (user, mailbox) => api("DELETE", `/users/${mailbox.id}/delegates/${user.id}`)],
]) {
  scenario(`an open ${kind} mailbox closes when the access ends`, async () => {
    const anna = await signIn(["own", kind]);
    const { page, own, [kind]: mailbox } = anna;
    const section = page.locator("summary", { hasText: mailbox.name });
    await own.put("inbox", { subject: "Personal" });
    await mailbox.put("inbox", { subject: "Order", isRead: true });
    await page.goto(`${URL}/mail/${mailbox.accountId}/inbox`);
    await section.waitFor();
    await anna.row(/Order/).click();
    await anna.text().getByText("Hello.").waitFor();
    // A pushed message shows that the page is listening.
    await mailbox.put("inbox", { subject: "Later" });
    await anna.row(/Later/).waitFor();

    await revoke(anna, mailbox);
    await anna.notice("The item is no longer shared with you.").first().waitFor();
    await expect.poll(anna.subjects).toEqual(["Personal"]);
    await expect(anna.heading("Order")).toHaveCount(0);
    await expect(section).toHaveCount(0);
  });
}

async function searchAll(anna, words) {
  await anna.page.getByRole("searchbox").fill(words);
  await anna.button("All mailboxes").press("Enter");
  await expect(anna.page.getByRole("heading", { level: 1 })).toHaveAccessibleName(
    "Search results All mailboxes",
  );
}

scenario("a search in all mailboxes acts on each message in its own mailbox", async () => {
  const anna = await signIn();
  const { page } = anna;
  const mailboxes = [anna.shared, anna.own, anna.delegated];
  const subjects = mailboxes.map(({ user }) => `Offer for ${user}`);
  const ids = [];
  for (const [at, mailbox] of mailboxes.entries()) {
    const message = {
      ...FROM_CHEN,
      to: mailbox.address,
      subject: subjects[at],
      text: `The offer is for ${mailbox.name}.`,
    };
    ids.push(...(await mailbox.put("inbox", { ...message, receivedAt: minutesAgo(at + 1) })));
  }
  expect(new Set(ids).size, "the mailboxes use the same IDs").toBeLessThan(3);
  const expectFolders = async (...roles) => {
    for (const [at, role] of roles.entries()) await expectIn(mailboxes[at], ids[at], role);
  };
  await anna.visit();
  await searchAll(anna, "offer");
  await expect.poll(anna.subjects).toEqual(subjects);
  await expect(anna.list.locator(".mail-row-mailbox")).toHaveText(
    mailboxes.map(({ name }) => name),
  );
  await expect(anna.list.locator(".mail-row-subject mark")).toHaveCount(3);

  for (const [at, mailbox] of mailboxes.entries()) {
    await step(`a message of ${mailbox.name} is opened, archived and restored`, async () => {
      await anna.row(subjects[at]).click();
      await anna.text().getByText(`The offer is for ${mailbox.name}.`).waitFor();
      await expect
        .poll(async () => (await mailbox.email(ids[at])).keywords)
        .toEqual({ $seen: true });
      await anna.keys("e");
      await expectFolders(...mailboxes.map((other) => (other === mailbox ? "archive" : "inbox")));
      await anna.keys("z");
      await expectFolders("inbox", "inbox", "inbox");
    });
  }

  await step("the open message survives a reload, and the keys step across mailboxes", async () => {
    await anna.row(subjects[0]).click();
    await page.reload();
    await anna.heading(subjects[0]).waitFor();
    await expect(anna.row(subjects[0])).toHaveAttribute("aria-current", "true");
    await anna.keys("j", "j");
    await anna.heading(subjects[2]).waitFor();
    await assertAccessible(page);
    await shot(page, "navigation-search");
    await anna.keys("u");
    await page.setViewportSize(PHONE);
    await assertFits(page);
    await shot(page, "navigation-search-phone");
    await page.setViewportSize(LAPTOP);
  });

  await step("a selection spans mailboxes", async () => {
    for (const at of [0, 2]) await anna.row(subjects[at]).getByRole("checkbox").click();
    await expect(anna.button("Move to…")).toBeDisabled();
    await anna.keys("Delete");
    await expectFolders("trash", "inbox", "trash");
    await expect.poll(anna.subjects).toEqual([subjects[1]]);
    await anna.keys("z", "z");
    await expectFolders("inbox", "inbox", "inbox");
  });

  for (const [at, mailbox] of mailboxes.entries()) {
    await step(`a reply is sent from ${mailbox.name} and joins the results`, async () => {
      await anna.row(new RegExp(`, ${subjects[at]}`)).click({ button: "right" });
      await menuItem(page, "Reply").click();
      await anna.button("Send").click();
      await expect
        .poll(() => sentFrom(mailbox))
        .toContainEqual([`Re: ${subjects[at]}`, mailbox.address]);
      await anna.row(new RegExp(`Re: ${subjects[at]}.*Sent, ${mailbox.name}`)).waitFor();
    });
  }
});

scenario(
  "a search in all mailboxes pages through its results and names what it omits",
  async () => {
    const anna = await signIn(["own", "shared"]);
    const { page, own, shared } = anna;
    const notice = page.locator(".mail-list .mail-banner");
    const numbers = Array.from({ length: 120 }, (_, number) => number);
    const invoice = (number) => ({ subject: `Invoice ${number}`, receivedAt: minutesAgo(number) });
    await own.put("inbox", ...numbers.filter((number) => number % 2 === 0).map(invoice));
    const [id] = await shared.put(
      "Bills",
      ...numbers
        .filter((number) => number % 2)
        .map(invoice)
        .reverse(),
    );
    let isAvailable = false;
    await interceptApi(page, (route) => {
      const { methodCalls } = route.request().postDataJSON();
      const [name, { accountId }] = methodCalls[0];
      if (isAvailable || name !== "Email/query" || accountId !== shared.accountId)
        return route.fallback();
      const methodResponses = methodCalls.map(([, , tag]) => [
        "error",
        { type: "serverUnavailable" },
        tag,
      ]);
      return route.fulfill({ json: { methodResponses, sessionState: "" } });
    });
    await anna.visit();
    await searchAll(anna, "invoice");
    await expect(notice).toContainText(
      "Example Support was not searched. The mailbox is temporarily unavailable.",
    );
    await page.getByText("60 results").waitFor();
    await assertAccessible(page);
    await shot(page, "navigation-search-unavailable");

    isAvailable = true;
    await anna.button("Try again").click();
    await page.getByText("120 results").waitFor();
    await expect(notice).toHaveCount(0);
    await anna.list.press("End");
    await expect
      .poll(async () => (await anna.subjects()).slice(-4))
      .toEqual([116, 117, 118, 119].map((number) => `Invoice ${number}`));

    await page.getByRole("searchbox").fill("invoice in:bills");
    await expect(notice).toHaveText(
      "Anna Example was not searched. It has no folder or label for “in:bills”.",
    );
    await page.getByText("60 results").waitFor();
    await expect(page.getByText("Not understood")).toHaveCount(0);

    // Select all includes the results that have not been loaded, except for the row that is unticked.
    await page.getByRole("searchbox").fill("invoic");
    await page.getByText("120 results").waitFor();
    await page.getByRole("checkbox", { name: "Select all" }).click();
    await anna
      .row(/Invoice 1,/)
      .getByRole("checkbox")
      .click();
    await anna.keys("Shift+I");
    await expect.poll(async () => (await own.folder("inbox")).unreadEmails).toBe(0);
    await expect.poll(async () => (await shared.folder("Bills")).unreadEmails).toBe(1);
    expect((await shared.email(id)).keywords).toEqual({ $seen: true });
  },
);

/** Returns the window that `action` opens. Its errors fail the scenario. */
async function windowFrom({ page, complaints, expected }, action) {
  // Playwright pauses the page inside `open`, and Chromium reports a callback that is due meanwhile.
  expected.push(/'open' on 'Window': The provided callback is no longer runnable/);
  const [popup] = await Promise.all([page.waitForEvent("popup"), action()]);
  popup.on("pageerror", (error) => complaints.push(String(error)));
  popup.on("console", (message) => message.type() === "error" && complaints.push(message.text()));
  return popup;
}

for (const kind of Object.keys(MAILBOXES)) {
  scenario(`a message of the ${kind} mailbox works in its own window`, async () => {
    const anna = await signIn([kind]);
    const { page, [kind]: mailbox } = anna;
    const message = { ...FROM_CHEN, to: mailbox.address, subject: "Order", text: "Ten boxes." };
    const [other, id] = await mailbox.put("inbox", { subject: "Invoice" }, message);
    const moveTo = async (role) => {
      const mailboxIds = { [(await mailbox.folder(role)).id]: true };
      await mailbox.call("Email/set", { update: { [id]: { mailboxIds } } });
    };
    await page.goto(`${URL}/mail/${mailbox.accountId}/inbox`);
    const openers = {
      own: () => anna.row(/Order/).dblclick(),
      delegated: async () => {
        await anna.row(/Order/).click({ button: "right" });
        await menuItem(page, "Open in new window").click();
      },
      shared: async () => {
        await anna.row(/Order/).waitFor();
        await anna.list.press("Shift+Enter");
      },
    };
    const popup = await windowFrom(anna, openers[kind]);
    const title = popup.getByRole("heading", { level: 1 });
    const button = (name) => popup.getByRole("button", { name, exact: true }).first();
    const text = popup.locator(".compose-text");

    await step("the message is read, and is not opened twice", async () => {
      await popup.locator(".mail-frame iframe").contentFrame().getByText("Ten boxes.").waitFor();
      await expect(title).toHaveText(`${mailbox.name} › Inbox`);
      await expect.poll(async () => (await mailbox.email(id)).keywords).toEqual({ $seen: true });
      await expect(popup).toHaveTitle("Order");
      await expect(popup.getByRole("navigation")).toHaveCount(0);
      await assertAccessible(popup);
      await shot(popup, `navigation-window-${kind}`);
      await anna.row(/Order/).click();
      await anna.button("More actions for this message").click();
      await menuItem(page, "Open in new window").click();
    });

    await step("the actions work and can be undone", async () => {
      await button("Archive").click();
      await expectIn(mailbox, id, "archive");
      await anna.row(/Order/).waitFor({ state: "detached" });
      await button("Undo").click();
      await expectIn(mailbox, id, "inbox");
      await popup.keyboard.press("v");
      await popup.getByRole("dialog").getByRole("option", { name: "Junk", exact: true }).click();
      await expectIn(mailbox, id, "junk");
      await expectIn(mailbox, other, "inbox");
      expect(anna.context.pages()).toHaveLength(2);
    });

    await step("a reply survives when the message is moved and deleted elsewhere", async () => {
      await button("Reply").click();
      await expect(text).toBeFocused();
      await popup.keyboard.type("On their way.");
      await moveTo("trash");
      await popup.getByText("This message has been moved to Trash.").waitFor();
      await expect(title).toHaveText(`${mailbox.name} › Trash`);
      await shot(popup, `navigation-window-moved-${kind}`);
      await mailbox.call("Email/set", { destroy: [id] });
      await expect(popup.getByRole("alert")).toHaveText(
        "This message has been deleted or moved to another mailbox.",
      );
      await expect(button("Archive")).toHaveCount(0);
      await button("Re: Order").click();
      await expect(text).toContainText("On their way.");
      await button("Send").click();
      await popup.getByText("Message sent.").waitFor();
      await expect.poll(() => sentFrom(mailbox)).toEqual([["Re: Order", mailbox.address]]);
      await Promise.all([popup.waitForEvent("close"), button("Close").dispatchEvent("click")]);
    });
  });
}

scenario("the window of a message fits a phone and notices lost access", async () => {
  const anna = await signIn(["own", "delegated"]);
  const { page, delegated } = anna;
  const [id] = await delegated.put("inbox", { subject: "Order" });
  const visit = (emailId) =>
    page.goto(`${URL}/mail/${delegated.accountId}/inbox/${emailId}#view=window`);
  await page.setViewportSize(PHONE);
  await visit("e999");
  await expect(page.getByRole("alert")).toContainText("has been deleted");
  await anna.button("Back to the list").click();
  await anna.row(/Order/).waitFor();
  await page.getByRole("navigation", { name: "Areas" }).waitFor();

  await visit(id);
  await anna.text().getByText("Hello.").waitFor();
  await expect.poll(async () => (await delegated.email(id)).keywords).toEqual({ $seen: true });
  await assertFits(page);
  await shot(page, "navigation-window-phone");
  await revokeAccess(anna, delegated);
  await expect(page.getByRole("alert")).toHaveText("The item is no longer shared with you.");
  await expect(anna.shown).toHaveCount(0);
});
