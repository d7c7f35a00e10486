// Follows a manager (anna) and her assistant (bob) through a day. Chen is their correspondent.
// Each page is loaded once, so a user sees the other's changes only if the open page follows them.
import { after, before } from "node:test";

import { launch, shot } from "./browser.js";
import { calendarFile, calendarPart } from "./calendar-files.js";
import { api } from "./console.js";
import { editorHelpers } from "./mail-editor.js";
import { newUsers } from "./new-users.js";
import { person } from "./planning.js";
import { deliver } from "./reading.js";
import { defer, expect, scenario, step } from "./scenario.js";

const ANNA = "anna@example.test";
const CHEN = "chen@example.test";
const ORGANISER = "dora@stranger.invalid";
const DAY = "2099-01-05";

let browser;

before(async () => {
  browser = await launch();
});
after(() => browser?.close());

/** `folderList` is the name of the list in the sidebar that holds the manager's folders. */
async function signIn(name, folderList) {
  const user = await person(browser, name, "UTC");
  const { page } = user;
  const follow = (navigation, link) =>
    page.getByRole("navigation", { name: navigation }).getByRole("link", { name: link }).click();
  const folders = page
    .getByRole("navigation", { name: "Folders" })
    .getByRole("list", { name: folderList })
    .first();
  const folderLink = (folder) => folders.getByRole("link", { name: new RegExp(`^${folder}`) });
  page.on("load", () => user.complaints.push(`the page of ${name} was reloaded`));
  return {
    ...user,
    ...editorHelpers(user),
    folderLink,
    showArea: (area) => follow("Areas", area),
    async showFolder(folder) {
      await follow("Areas", "Mail");
      await folderLink(folder).click();
      await expect(folderLink(folder)).toHaveAttribute("aria-current", "page");
    },
    async showSettings(section) {
      await follow("Areas", "Settings");
      await follow("Settings", section);
    },
    async open(subject) {
      await user.row(subject).click();
      await user.heading(subject).waitFor();
    },
  };
}

/** The response to the external organiser must not leave the test node. */
async function holdOutboundMail() {
  await api("PATCH", "/queue/sending", { held: true });
  defer(async () => {
    for (const { id } of await queuedForOrganiser()) await api("DELETE", `/queue/${id}`);
    await api("PATCH", "/queue/sending", { held: false });
  });
}

const queuedForOrganiser = async () =>
  (await api("GET", "/queue")).filter(({ recipients }) =>
    recipients.some(({ address }) => address === ORGANISER),
  );

async function screenshots({ manager, assistant }, name) {
  await shot(manager.page, `assistant-day-${name}-manager`);
  await shot(assistant.page, `assistant-day-${name}-assistant`);
}

async function addDelegate({ manager, assistant }) {
  await assistant.page.getByRole("link", { name: "Trash" }).waitFor();
  await manager.showSettings("Sharing and delegates");
  await manager.button("Add delegate").click();
  await manager.dialog.getByLabel("New delegate").fill("bob");
  await manager.dialog.getByLabel("Inbox").selectOption("can edit");
  await manager.button("Save").click();
  await expect(manager.page.getByRole("table", { name: "Delegates" })).toContainText("Bob Example");
  await expect(assistant.folderLink("Inbox")).toBeVisible();
  await expect(assistant.folderLink("Drafts")).toHaveCount(0);
}

async function acceptInvitation({ manager, assistant }) {
  const event = (title) => manager.page.locator(`[data-key]:has(b:text-is("${title}"))`);
  const [calendar] = await manager.folders("Calendar");
  const timing = { start: `${DAY}T10:00:00`, duration: "PT1H", timeZone: "UTC" };
  const board = { calendarIds: { [calendar.id]: true }, title: "Board", ...timing };
  await manager.jmap("CalendarEvent/set", { create: { board } });
  await manager.go(`/calendar/day/${DAY}`);
  await event("Board").waitFor();
  await assistant.showFolder("Inbox");

  const invitation = calendarFile("REQUEST", [
    "UID:visit",
    `DTSTART:${DAY.replaceAll("-", "")}T103000Z`,
    "DURATION:PT1H",
    "SUMMARY:Visit",
    `ORGANIZER:mailto:${ORGANISER}`,
    `ATTENDEE;RSVP=TRUE:mailto:${ANNA}`,
  ]);
  const files = [calendarPart(invitation)];
  await deliver({ subject: "Our visit", name: "Dora", from: ORGANISER, files });
  await assistant.open("Our visit");
  const card = assistant.page.getByRole("region", { name: "Invitation" });
  await expect(card).toContainText("Received for Anna Example");
  await expect(card).toContainText("Conflicts with: Board");
  // An invitation from an unknown sender is added only by a response.
  await expect(event("Visit")).toHaveCount(0);
  await assistant.told("Response sent", () => assistant.button("Accept").click());
  await expect(event("Visit")).toBeVisible();
  await event("Visit").click();
  await expect(
    manager.dialog.getByRole("button", { name: "Accepted", pressed: true }),
  ).toBeVisible();
  await expect.poll(queuedForOrganiser).toHaveLength(1);
  expect(await assistant.find("CalendarEvent", {})).toEqual([]);
}

async function receivePrivateMessage({ manager, assistant }) {
  await manager.page.keyboard.press("Escape");
  await manager.showFolder("Inbox");
  await deliver({ subject: "Diagnosis", more: ["Sensitivity: Private"] });
  // The later message shows that the assistant's list is up to date.
  await deliver({ subject: "Offer", name: "Chen", more: [`Reply-To: ${CHEN}`] });
  await expect.poll(manager.subjects).toEqual(["Offer", "Diagnosis", "Our visit"]);
  await expect.poll(assistant.subjects).toEqual(["Offer", "Our visit"]);
  await expect(manager.folderLink("Inbox")).toHaveAccessibleName("Inbox, 2 unread");
  await expect(assistant.folderLink("Inbox")).toHaveAccessibleName("Inbox, 1 unread");
}

async function shareAllFolders({ manager, assistant }) {
  await manager.showSettings("Sharing and delegates");
  await manager.page.getByLabel("Share with").fill("bob");
  await manager.page.getByRole("combobox", { name: "Access level" }).click();
  await manager.page.getByRole("option", { name: "can edit" }).click();
  await manager.button("Share").click();
  await expect(assistant.folderLink("Drafts")).toBeVisible();
}

async function correctDraft({ manager, assistant, chen }) {
  await manager.showFolder("Drafts");
  await assistant.open("Offer");
  await assistant.beginReply("We accept.");
  await assistant.body.press("Control+s");
  await assistant.editor.getByText("Saved", { exact: true }).waitFor();
  await expect(manager.row("Re: Offer")).toContainText("We accept.");

  await manager.row("Re: Offer").click();
  await manager.body.getByText("We accept.").click();
  await manager.keys("Home", "Shift+End");
  await manager.page.keyboard.type("We decline.");
  await manager.told("Message sent.", () => manager.button("Send").click());
  await expect(assistant.row("Offer")).toHaveAccessibleName(/Answered/);
  await expect(assistant.shown.locator(".mail-folded")).toContainText(/Anna Example.*We decline/);
  await expect.poll(() => chen.find("Email", {})).toHaveLength(1);

  await assistant.button("Send").click();
  await expect(assistant.editor).toContainText(
    "This draft was changed, sent or deleted elsewhere.",
  );
  await assistant.button("Send").click();
  await expect(assistant.editor.getByRole("alertdialog")).toContainText(
    "This message may have been sent already.",
  );
  await screenshots({ manager, assistant }, "stale-editor");
  await assistant.button("Keep writing").click();
  await assistant.told("Draft discarded.", () => assistant.button("Discard").click());
  await manager.showFolder("Sent");
  await expect(manager.row("Re: Offer")).toContainText("We decline.");
  await expect(manager.folderLink("Drafts")).toHaveAccessibleName("Drafts");
  expect((await assistant.folder("sent")).totalEmails).toBe(0);
  expect(await chen.find("Email", {})).toMatchObject([
    { from: [{ email: ANNA }], sender: null, preview: expect.stringMatching(/^We decline\./) },
  ]);
}

async function labelAndSnooze({ manager, assistant }) {
  await manager.showFolder("Inbox");
  await deliver({ subject: "Contract" });
  await assistant.open("Contract");
  await assistant.keys("l");
  await assistant.page.getByLabel("New label").fill("To sign");
  await assistant.button("Add").click();
  await expect(manager.row("Contract").locator(".mail-label")).toHaveText(["To sign"]);
  await expect(manager.page.getByRole("link", { name: "To sign" })).toBeVisible();
  await assistant.button("Done").click();

  await assistant.button("Snooze…").click();
  await assistant.page.getByRole("button", { name: /Next week/ }).click();
  await expect.poll(manager.subjects).toEqual(["Offer", "Diagnosis", "Our visit"]);
  await manager.showFolder("Snoozed");
  await expect(manager.row("Contract").locator(".mail-label")).toHaveText(["To sign"]);
}

async function cancelScheduledMessage({ manager, assistant, chen }) {
  const nothingScheduled = manager.page.getByText("No messages are scheduled.");
  await manager.showSettings("Scheduled messages");
  await nothingScheduled.waitFor();
  await assistant.button("New message").click();
  const sender = assistant.editor.getByLabel("From", { exact: true });
  await sender.selectOption({ label: `Anna Example <${ANNA}>` });
  await assistant.editor.getByLabel("To", { exact: true }).fill(CHEN);
  await assistant.editor.getByLabel("Subject").fill("Agenda");
  await assistant.button("Send later").click();
  await assistant.told("Message scheduled", () =>
    assistant.page.getByRole("menuitem").first().click(),
  );
  await assistant.button("Show all").click();
  await assistant.button("Cancel send").waitFor();
  const scheduled = manager.page.getByRole("region", { name: "Scheduled by colleagues" });
  await expect(scheduled).toContainText(/Agenda.*Scheduled by Bob Example/);
  await screenshots({ manager, assistant }, "scheduled");

  await manager.button("Cancel send").click();
  await expect(manager.editor.getByLabel("Subject")).toHaveValue("Agenda");
  await expect(nothingScheduled).toBeVisible();
  await expect(assistant.page.getByText("No messages are scheduled.")).toBeVisible();
  await manager.button("Save and close").click();
  await assistant.showArea("Mail");
  await expect(assistant.row("A scheduled message was not sent")).toContainText(
    "Anna Example cancelled",
  );
  await expect(assistant.folderLink("Drafts")).toHaveAccessibleName("Drafts, 1 message");
  expect(await chen.find("Email", {})).toHaveLength(1);
}

async function answerTwice({ manager, assistant }) {
  await deliver({ subject: "Keynote", name: "Chen", more: [`Reply-To: ${CHEN}`] });
  await assistant.showFolder("Inbox");
  await assistant.open("Keynote");
  await assistant.beginReply("She will speak.");
  await assistant.button("Send later").click();
  await assistant.told("Message scheduled", () =>
    assistant.page.getByRole("menuitem").first().click(),
  );
  await manager.showFolder("Inbox");
  await expect(manager.row("Keynote")).toHaveAccessibleName(/Answered/);
  await manager.open("Keynote");
  await manager.beginReply("I cannot come.");
  await manager.button("Send later").click();
  await manager.page.getByRole("menuitem").first().click();
  await expect(manager.editor.getByRole("alertdialog")).toContainText(
    "This message already has a reply, which is scheduled or stored in another mailbox.",
  );
  await screenshots({ manager, assistant }, "second-reply");
  await manager.told("Message scheduled", () => manager.button("Send anyway").click());

  await manager.showSettings("Scheduled messages");
  const scheduled = manager.page.getByRole("region", { name: "Scheduled by colleagues" });
  await scheduled.getByRole("button", { name: "Cancel send" }).click();
  await expect(manager.body).toContainText("She will speak.");
  const emails = await manager.find("Email", {});
  expect(emails.find(({ subject }) => subject === "Keynote").keywords.$answered).toBe(true);
}

const managersMailbox = { label: `Anna Example (${ANNA})` };

async function grantFullAccess({ manager, assistant }) {
  await assistant.showSettings("Recover deleted items");
  await assistant.page.getByText("Only your own mailbox is shown.").waitFor();
  await manager.showSettings("Sharing and delegates");
  await manager.page.getByRole("combobox", { name: "Permission for Bob Example" }).click();
  await manager.page.getByRole("option", { name: "can manage" }).click();
  await expect(assistant.page.getByLabel("Mailbox", { exact: true })).toContainText(ANNA);
}

async function setAutomaticReply({ manager, assistant }) {
  const { page } = assistant;
  await manager.showFolder("Inbox");
  await assistant.showSettings("Out of office");
  await page.getByRole("heading", { name: "Automatic replies", level: 1 }).waitFor();
  await page.getByLabel("Mailbox", { exact: true }).selectOption(managersMailbox);
  await page.waitForURL(/mailbox=/);
  await page.getByRole("switch", { name: "Send automatic replies" }).check();
  await page.getByRole("textbox", { name: "Reply text" }).fill("Anna is travelling.");
  await assistant.button("Save").click();
  await expect(manager.page.getByText("Automatic replies are on.")).toBeVisible();
}

async function recoverMessage({ manager, assistant }) {
  await assistant.showFolder("Trash");
  for (const subject of ["Diagnosis", "Our visit"]) {
    await manager.row(subject).getByRole("checkbox").click();
  }
  await manager.keys("#");
  await manager.showFolder("Trash");
  await expect.poll(manager.subjects).toEqual(["Diagnosis", "Our visit"]);
  await expect.poll(assistant.subjects).toEqual(["Our visit"]);
  await manager.button("Empty").click();
  await manager.dialog.getByRole("button", { name: /^(Empty|Delete)/ }).click();
  await expect.poll(manager.subjects).toEqual([]);
  await expect.poll(assistant.subjects).toEqual([]);

  await assistant.button("Recover…").click();
  await assistant.page.getByRole("checkbox", { name: /Our visit/ }).check();
  await expect(assistant.page.getByText("Diagnosis")).toHaveCount(0);
  await assistant.button("Recover selected").click();
  await assistant.page.getByText("1 item was recovered to Inbox.").waitFor();
  await manager.showFolder("Inbox");
  await expect.poll(manager.subjects).toContain("Our visit");
}

const STEPS = [
  ["the manager adds a delegate", addDelegate],
  ["the assistant accepts a conflicting invitation", acceptInvitation],
  ["a private message stays hidden", receivePrivateMessage],
  ["the manager shares all folders", shareAllFolders],
  ["the manager corrects and sends the assistant's draft", correctDraft],
  ["the assistant labels and snoozes a message", labelAndSnooze],
  ["the manager cancels a message that the assistant has scheduled", cancelScheduledMessage],
  ["the manager grants full access", grantFullAccess],
  ["the assistant sets the automatic reply", setAutomaticReply],
  ["the assistant recovers a deleted message", recoverMessage],
  ["the manager is warned of the assistant's scheduled reply", answerTwice],
];

scenario("a manager and her assistant see each other's work without a reload", async () => {
  await newUsers("anna", "bob", "chen");
  await holdOutboundMail();
  const office = {
    manager: await signIn("anna"),
    assistant: await signIn("bob", ANNA),
    chen: await person(browser, "chen", "UTC", { path: null }),
  };
  await office.manager.setUndoPeriod(0);
  for (const [name, run] of STEPS) {
    await step(name, () => run(office));
    await screenshots(office, run.name);
  }
});
