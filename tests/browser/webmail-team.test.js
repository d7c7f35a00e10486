// Follows two members of a shared mailbox through a day. Chen is their customer.
import { after, before } from "node:test";

import { assertAccessible, assertFits, launch, shot } from "./browser.js";
import { api } from "./console.js";
import { editorHelpers } from "./mail-editor.js";
import { newUsers } from "./new-users.js";
import { deliver, reader, URL } from "./reading.js";
import { defer, expect, scenario } from "./scenario.js";

const SECOND_URL = process.env.POSTHOUSE_SECOND_URL ?? URL;
const SUPPORT = "support@example.test";
const PHONE = { viewport: { width: 390, height: 780 }, hasTouch: true, isMobile: true };

let browser;

before(async () => {
  browser = await launch();
});
after(() => browser?.close());

const receive = (message) =>
  deliver(
    { name: "Chen", to: SUPPORT, more: ["Reply-To: chen@example.test"], ...message },
    SUPPORT,
  );

async function member(name, url, options) {
  const user = await reader(browser, name, { url, ...options });
  const { page, shown } = user;
  const { accounts } = await (await user.context.request.get(`${url}/jmap/session`)).json();
  const accountId = Object.keys(accounts).find((id) => accounts[id].name === SUPPORT);
  const views = page.getByRole("navigation", { name: "Team inbox" });
  return {
    ...user,
    ...editorHelpers(user),
    views,
    bar: shown.getByRole("group", { name: "Team inbox" }),
    notes: shown.getByRole("group", { name: "Internal notes" }),
    go: (path) => page.goto(url + path),
    openInbox: () => page.goto(`${url}/mail/${accountId}/inbox`),
    showView: (view) => views.getByRole("link", { name: new RegExp(`^${view}`) }).click(),
    async replyMarks() {
      const { ids } = await user.call("Email/query", { accountId, filter: { from: "Chen" } });
      const [{ threadId }] = (await user.call("Email/get", { accountId, ids })).list;
      return (await user.call("Conversation/get", { accountId, ids: [threadId] })).list[0].replying;
    },
    async open(subject) {
      await user.row(new RegExp(subject)).click();
      await shown.getByRole("group", { name: "Team inbox" }).waitFor();
    },
  };
}

async function team(optionsOfBob) {
  await newUsers("anna", "bob", "chen");
  const fields = { name: "support", display_name: "Example Support", members: ["anna", "bob"] };
  const { id } = await api("POST", "/shared-mailboxes", fields);
  defer(() => api("DELETE", `/users/${id}?remove_mailbox=true`));
  return [await member("anna", URL), await member("bob", SECOND_URL, optionsOfBob)];
}

/** Returns the sources of the messages that the customer has received. */
async function customerMail(chen) {
  const filter = { inMailbox: (await chen.folder("inbox")).id };
  const { ids } = await chen.call("Email/query", { filter });
  const { list } = await chen.call("Email/get", { ids, properties: ["blobId"] });
  const download = ({ blobId }) => chen.context.request.get(`${URL}/jmap/download/me/${blobId}/x`);
  return Promise.all(list.map(async (email) => (await download(email)).text()));
}

scenario("a conversation is assigned, discussed, answered, closed and reopened", async () => {
  const [anna, bob] = await team();
  const chen = await reader(browser, "chen");
  await bob.setUndoPeriod(0);
  await receive({ subject: "Broken lamp", id: "lamp" });
  await receive({ subject: "Invoice copy" });
  await Promise.all([anna.openInbox(), bob.openInbox()]);
  await anna.showView("Unassigned");
  await bob.showView("Mine");
  await expect(anna.views).toContainText("Unassigned 2");

  await anna.open("Broken lamp");
  await anna.button("Add note").click();
  await anna.notes.getByRole("textbox").fill("Third <b>complaint</b>: no refund.");
  await anna.button("Save note").click();
  await anna.button("Assign…").click();
  await anna.page.getByRole("menuitemradio", { name: "Bob Example" }).click();
  await expect.poll(anna.subjects).toEqual(["Invoice copy"]);
  await expect(bob.views).toContainText("Mine 1");
  await expect.poll(bob.subjects).toEqual(["Broken lamp"]);

  await bob.open("Broken lamp");
  await expect(bob.notes).toContainText("Internal note by Anna Example");
  await expect(bob.notes).toContainText("Third <b>complaint</b>: no refund.");
  await expect(bob.notes.getByRole("article")).toHaveCSS("background-color", "rgb(255, 246, 214)");
  await expect(bob.button("Delete note")).toHaveCount(0);
  await bob.beginReply("We will repair it.");
  await expect(anna.bar).toContainText("Bob Example is writing a reply.");
  await assertAccessible(anna.page);
  await shot(anna.page, "team-colleague-writing");
  await bob.button("Send").click();
  await expect(anna.shown).toContainText("Written by Bob Example");
  await expect(anna.bar).not.toContainText("is writing");
  await bob.button("Close conversation").click();
  await expect.poll(bob.subjects).toEqual([]);
  await anna.showView("All");
  await anna.row(/Broken lamp.*Closed/).waitFor();

  await receive({ subject: "Re: Broken lamp", answers: "lamp", text: "When?" });
  await anna.row(/Broken lamp.*Bob Example/).waitFor();
  await expect.poll(bob.subjects).toEqual(["Re: Broken lamp"]);
  await bob.button("Close conversation").waitFor();
  await shot(bob.page, "team-reopened");
  await bob.shown.locator(".mail-answers").getByRole("button", { name: "Forward" }).click();
  await bob.editor.getByLabel("To", { exact: true }).fill("chen@example.test");
  await bob.button("Send").click();
  await expect.poll(() => customerMail(chen)).toHaveLength(2);
  for (const source of await customerMail(chen)) expect(source).not.toMatch(/refund|Bob Example/);

  await bob.page.emulateMedia({ media: "print" });
  await expect(bob.heading("Broken lamp")).toBeVisible();
  await expect(
    bob.shown.getByText(/no refund|Written by|Assigned to/).filter({ visible: true }),
  ).toHaveCount(0);
});

scenario("a second answer is stopped while the first waits in its undo period", async () => {
  const [anna, bob] = await team(PHONE);
  await bob.setUndoPeriod(30);
  await receive({ subject: "Delivery date" });
  for (const one of [anna, bob]) {
    await one.openInbox();
    await one.open("Delivery date");
  }
  await anna.beginReply("On Monday.");
  await expect(bob.bar).toContainText("Anna Example is writing a reply.");
  await assertFits(bob.page);
  await shot(bob.page, "team-phone");
  await bob.beginReply("On Friday.");
  await expect(bob.editor).toContainText("Anna Example is writing a reply.");
  await bob.button("Send").click();
  await bob.notice("Message sent.").waitFor();
  await anna.button("Send").click();
  await expect(anna.editor.getByRole("alertdialog")).toContainText(
    "Bob Example was already sending a reply. Yours has not been sent.",
  );
  await shot(anna.page, "team-second-answer");
  await expect(bob.bar).toContainText("Anna Example is writing a reply.");
  await anna.button("Keep writing").click();
  await anna.button("Discard").click();
  await expect(bob.bar).not.toContainText("Anna Example");
});

scenario("a scheduled reply stops a later one, which stays a draft of the team", async () => {
  const [anna, bob] = await team();
  await receive({ subject: "Refund" });
  await Promise.all([anna.openInbox(), bob.openInbox()]);
  await bob.open("Refund");
  await bob.beginReply("No refund.");
  await bob.button("Send later").click();
  await bob.page.getByRole("menuitem").first().click();
  await expect(anna.row(/Refund/)).toHaveAccessibleName(/Answered/);
  // Bob's mark expires after ten seconds, and would otherwise cause the warning.
  await expect.poll(anna.replyMarks).toEqual([]);
  await anna.open("Refund");
  await anna.beginReply("Full refund.");
  await anna.button("Send").click();
  await expect(anna.editor.getByRole("alertdialog")).toContainText(
    "This message already has a reply, which is scheduled or stored in another mailbox.",
  );
  await anna.button("Keep writing").click();
  await expect(bob.shown.locator(".mail-folded")).toContainText(/Draft.*Full refund/);
  await expect.poll(async () => (await anna.folder("drafts")).totalEmails).toBe(0);
  await shot(bob.page, "team-stopped-draft");

  await bob.go("/settings/waiting");
  await bob.button("Cancel send").waitFor();
  await anna.button("Send").click();
  await anna.button("Send anyway").click();
  await anna.notice("Message sent.").getByRole("button", { name: "Undo" }).click();
  await expect(anna.body).toContainText("Full refund.");
  await expect.poll(async () => (await anna.folder("drafts")).totalEmails).toBe(0);
  await bob.openInbox();
  await expect(bob.row(/Refund/)).toContainText("Draft");
});

scenario("members share a signature, templates and labels", async () => {
  const [anna, bob] = await team();
  await receive({ subject: "Opening hours" });
  await anna.go("/settings/senders");
  const card = anna.page.getByRole("region", { name: `Team signature of ${SUPPORT}` });
  await card.getByRole("button", { name: /^Edit/ }).click();
  await card.getByRole("textbox", { name: "Signature" }).pressSequentially("{name}, Support");
  await assertAccessible(anna.page);
  await shot(anna.page, "team-signature");
  await card.getByRole("button", { name: "Save" }).click();
  await anna.notice("Saved").waitFor();

  await Promise.all([anna.openInbox(), bob.openInbox()]);
  await anna.open("Opening hours");
  await anna.keys("l");
  await anna.page.getByLabel("New label").fill("Café & shop");
  await anna.button("Add").click();
  await bob.row(/Café & shop/).waitFor();
  await anna.button("Done").click();
  await bob.page.getByRole("link", { name: "Café & shop" }).hover();
  await bob.button("Edit label Café & shop").click();
  await bob.page.getByLabel("Name").fill("Shop");
  await bob.button("Save").click();
  await anna.row(/, Shop/).waitFor();

  await anna.beginReply("We are open from nine to five.");
  await anna.option("Save as template…");
  await anna.editor.getByLabel("Template name").fill("Hours");
  await expect(anna.editor.getByLabel("Save for")).toContainText(`For all users of ${SUPPORT}`);
  await anna.button("Save").click();
  await anna.notice("Template saved.").waitFor();
  await bob.open("Opening hours");
  await bob.beginReply("Hello. ");
  await bob.option("Insert template…");
  await expect(bob.editor.getByLabel("Template", { exact: true })).toContainText("Hours");
  await bob.button("Insert").click();
  await expect(bob.body).toContainText("We are open from nine to five.");
  await expect(bob.body).toContainText("Bob Example, Support");
  await expect(bob.body).not.toContainText("Anna Example");
});

scenario("several conversations are taken and closed from the list", async () => {
  const [anna, bob] = await team();
  for (const subject of ["First", "Second"]) await receive({ subject });
  await Promise.all([anna.openInbox(), bob.openInbox()]);
  await bob.showView("Open");
  await anna.row(/First/).waitFor();
  await anna.row(/Second/).click({ button: "right" });
  await anna.page.getByRole("menuitem", { name: "Assign to me" }).click();
  await bob.row(/Second.*Anna Example/).waitFor();
  await anna.page.getByRole("checkbox", { name: "Select all" }).click();
  await anna.button("More").click();
  await anna.page.getByRole("menuitem", { name: "Close conversation" }).click();
  await expect.poll(bob.subjects).toEqual([]);
  await anna.button("Undo").click();
  await expect.poll(bob.subjects).toEqual(["Second", "First"]);
});
