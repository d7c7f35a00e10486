// The calendar for an assistant and a traveller: bob is the delegate of anna, and a member of the shared mailbox support.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, assertFits, DESK, launch, shot } from "./browser.js";
import { calendarFile, calendarPart } from "./calendar-files.js";
import { api } from "./console.js";
import { newUser } from "./new-users.js";
import { person, URL } from "./planning.js";
import { letter } from "./reading.js";
import { defer, expect, scenario } from "./scenario.js";

const BERLIN = "Europe/Berlin";
const TOKYO = "Asia/Tokyo";

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

async function newPerson(name, zone = BERLIN) {
  const id = await newUser(name);
  const tab = await person(browser, name, zone, { path: null });
  const {
    accountId,
    list: [calendar],
  } = await tab.jmap("Calendar/get", { ids: null });
  return { ...tab, id, accountId, calendar };
}

async function managerAndDelegate() {
  const anna = await newPerson("anna");
  const bob = await newPerson("bob");
  await api("POST", `/users/${anna.id}/delegates`, { who: "bob@example.test" });
  await anna.jmap("Calendar/set", {
    update: { [anna.calendar.id]: { shareWith: { [bob.accountId]: { mayWriteAll: true } } } },
  });
  return { anna, bob };
}

async function upload(who, data, type, accountId = who.accountId) {
  const response = await who.context.request.post(`${URL}/jmap/upload/${accountId}`, {
    data,
    headers: { "X-Posthouse-Request": "1", "Content-Type": type },
  });
  return (await response.json()).blobId;
}

/** Puts a message into the Inbox of an account, and opens it. */
async function receive(who, message, accountId = who.accountId) {
  const inbox = (await who.jmap("Mailbox/get", { accountId })).list.find(
    ({ role }) => role === "inbox",
  );
  const blobId = await upload(who, letter(message), "message/rfc822", accountId);
  await who.jmap("Email/import", {
    accountId,
    emails: { message: { blobId, mailboxIds: { [inbox.id]: true } } },
  });
  await who.page.goto(accountId === who.accountId ? URL : `${URL}/mail/${accountId}/${inbox.id}`);
  await who.row(message.subject).click();
}

async function addEvent(who, event) {
  const create = {
    event: {
      calendarIds: { [who.calendar.id]: true },
      duration: "PT1H",
      timeZone: BERLIN,
      ...event,
    },
  };
  await who.jmap("CalendarEvent/set", { create, sendSchedulingMessages: true });
}

async function openEvent(who, day, title) {
  await who.page.goto(`${URL}/calendar/day/${day}`);
  await who.page.locator(`[data-key]:has(b:text-is("${title}"))`).click();
}

const titles = async (who, accountId = who.accountId) => {
  const { ids } = await who.jmap("CalendarEvent/query", { accountId });
  return (await who.jmap("CalendarEvent/get", { accountId, ids })).list
    .map(({ title }) => title)
    .sort();
};

async function checkLayout({ page }, name) {
  await assertAccessible(page);
  await shot(page, `webmail-${name}`);
  await page.setViewportSize({ width: 390, height: 800 });
  await assertFits(page);
  await shot(page, `webmail-${name}-phone`);
  await page.setViewportSize(DESK);
}

scenario("a delegate applies an update and a cancellation to the owner's calendar", async () => {
  const { anna, bob } = await managerAndDelegate();
  const card = bob.page.getByRole("region", { name: "Invitation" });
  const visit = (subject, method, sequence, day) => {
    const lines = [
      "UID:visit",
      `SEQUENCE:${sequence}`,
      `DTSTART:${day}T150000Z`,
      "DURATION:PT1H",
      "SUMMARY:Visit",
      "ORGANIZER:mailto:dora@stranger.invalid",
      "ATTENDEE:mailto:anna@example.test",
    ];
    return receive(bob, { subject, files: [calendarPart(calendarFile(method, lines))] });
  };
  await visit("Our visit", "REQUEST", 0, "20990105");
  await bob.told("Response sent", () => bob.button("Accept").click());
  await visit("Another day", "REQUEST", 1, "20990107");
  await expect(card).toContainText("not applied to the calendar of Anna Example");
  await bob.told("Event updated", () => bob.button("Apply the update").click());
  assert.equal(
    (await anna.find("CalendarEvent", { uid: "visit" }))[0].start,
    "2099-01-07T15:00:00",
  );
  await visit("Called off", "CANCEL", 2, "20990107");
  await expect(card).toContainText("the calendar of Anna Example still has it");
  await bob.told("Event deleted", () => bob.button("Remove from the calendar").click());
  assert.deepEqual([await titles(anna), await titles(bob)], [[], []]);
});

scenario(
  "all flights of a booking are added, to the user's own or the owner's calendar",
  async () => {
    const { anna, bob } = await managerAndDelegate();
    const flight = (title, day) => [
      `UID:${title}`,
      `SUMMARY:${title}`,
      `DTSTART:${day}T120000Z`,
      "DURATION:PT12H",
    ];
    const files = [
      calendarPart(
        calendarFile("PUBLISH", flight("Return", "20990112"), flight("Outbound", "20990105")),
      ),
      calendarPart(calendarFile("PUBLISH", flight("Hotel", "20990106")), "hotel.ics"),
    ];
    await receive(bob, { subject: "Your booking", files });
    const card = bob.page.getByRole("region", { name: "3 events" });
    await expect(card).toContainText(/Outbound.*Hotel.*Return/);
    await bob.button("Add all to the calendar").click();
    await expect(card).toContainText("3 events were added.");
    await bob.button("Add all to the calendar").click();
    await expect(card).toContainText("3 events were already in the calendar.");
    await card.getByLabel("Calendar").selectOption("Calendar (Anna Example)");
    await bob.button("Add all to the calendar").click();
    await expect(card).toContainText("3 events were added.");
    for (const who of [anna, bob])
      assert.deepEqual(await titles(who), ["Hotel", "Outbound", "Return"]);
    await checkLayout(bob, "booking");
  },
);

scenario(
  "a flight is typed from its ticket, and a series names the zone of its weekday",
  async () => {
    const anna = await newPerson("anna", TOKYO);
    const { page, dialog } = anna;
    await page.goto(`${URL}/calendar/day/2099-01-05`);
    await anna.button("New event").click();
    await dialog.getByLabel("Title").fill("Flight");
    const zone = dialog.getByRole("combobox", { name: "Time zone", exact: true });
    await zone.click();
    await expect(page.getByRole("option", { name: "Asia/Tokyo", selected: true })).toBeInViewport();
    await assertAccessible(page);
    await zone.fill("atlantis");
    await page.keyboard.press("Enter");
    await expect(page.getByRole("listbox")).toContainText("No time zone matches.");
    await zone.selectText();
    await page.keyboard.type("kiev");
    await expect(page.getByRole("listbox").getByRole("option")).toHaveText(["Europe/Kyiv"]);
    await page.keyboard.press("Enter");
    await expect(zone).toHaveValue("Europe/Kyiv");
    await page.keyboard.press("Tab");
    const endZone = dialog.getByRole("combobox", { name: "Time zone of the end" });
    await expect(endZone).toBeFocused();
    await zone.focus();
    // The text arrives before the timers that opening the list has started.
    await endZone.evaluate((input) => {
      input.focus();
      document.execCommand("insertText", false, "calcutta");
    });
    await expect(page.getByRole("listbox").getByRole("option")).toHaveText(["Asia/Kolkata"]);
    await assertAccessible(page);
    await page.keyboard.press("Enter");
    await dialog.getByLabel("End time").fill("19:30");
    await dialog.getByLabel("Title").click();
    await checkLayout(anna, "end-zone");
    await anna.told("Event saved", () => anna.button("Save").click());
    const [{ start, duration, timeZone, endTimeZone }] = await anna.find("CalendarEvent", {
      title: "Flight",
    });
    assert.deepEqual(
      [start, duration, timeZone, endTimeZone],
      ["2099-01-05T09:00:00", "PT7H", "Europe/Kyiv", "Asia/Kolkata"],
    );
    await openEvent(anna, "2099-01-05", "Flight");
    await expect(dialog).toContainText("9:00 (Europe/Kyiv) – 19:30 (Asia/Kolkata)");
    await anna.button("Edit").click();
    await expect(dialog.getByLabel("End time")).toHaveValue("19:30");
    await dialog.getByRole("combobox", { name: "Time zone of the end" }).click();
    await page.getByRole("option", { name: "Same as the start" }).click();
    await anna.told("Event saved", () => anna.button("Save").click());
    const [edited] = await anna.find("CalendarEvent", { title: "Flight" });
    assert.deepEqual([edited.duration, edited.endTimeZone], ["PT10H30M", undefined]);

    await addEvent(anna, {
      title: "Call",
      start: "2099-01-05T16:00:00",
      timeZone: "America/Los_Angeles",
      recurrenceRule: { frequency: "weekly" },
    });
    await openEvent(anna, "2099-01-13", "Call");
    await expect(dialog).toContainText("Weekly on Monday (America/Los Angeles)");
    await anna.button("Edit").click();
    await anna.button("Continue").click();
    await dialog.getByRole("combobox", { name: "Time zone of the end" }).fill("denver");
    await shot(page, "webmail-zone-search");
    await page.getByRole("option", { name: "America/Denver" }).click();
    await anna.told("Event saved", () => anna.button("Save").click());
    await openEvent(anna, "2099-01-13", "Call");
    await expect(dialog).toContainText("17:00 (America/Denver)");
  },
);

scenario("a forwarded invitation is accepted, and its meeting is joined", async () => {
  const anna = await newPerson("anna");
  const bob = await newPerson("bob");
  const link = "https://teams.microsoft.com/l/meetup-join/19%3ameeting";
  const lines = [
    "UID:review",
    "DTSTART:20990105T150000Z",
    "DURATION:PT1H",
    "SUMMARY:Review",
    "ORGANIZER:mailto:anna@example.test",
    "ATTENDEE:mailto:carla@paper.example",
    `DESCRIPTION:Join<${link}>\\n+49 69 667781666\\,\\,123456# Germany`,
  ];
  const mime = [
    "Content-Type: multipart/alternative; boundary=cut",
    "",
    "--cut",
    "",
    "Hello.",
    "--cut",
    "Content-Type: text/calendar; method=REQUEST",
    "",
    calendarFile("REQUEST", lines),
    "--cut--",
  ].join("\r\n");
  await receive(bob, { subject: "FW: Review", mime });
  const card = bob.page.getByRole("region", { name: "Invitation" });
  await expect(card).toContainText("Bob Example is not on the guest list.");
  await expect(card.getByRole("group", { name: "Online meeting" })).toContainText(
    "teams.microsoft.com",
  );
  await checkLayout(bob, "forwarded");
  await bob.told("Response sent", () => bob.button("Accept").click());
  await expect(card.getByRole("button", { name: "Accepted", pressed: true })).toBeVisible();
  await expect
    .poll(async () =>
      (await anna.find("Email", {})).map(({ subject, from }) => `${from[0].email} ${subject}`),
    )
    .toEqual([expect.stringMatching(/^bob@example.test Accepted.*Review/)]);

  await openEvent(bob, "2099-01-05", "Review");
  await expect(bob.dialog.getByRole("link", { name: "Join", exact: true })).toHaveAttribute(
    "href",
    link,
  );
  await expect(bob.dialog.locator('a[href="tel:+4969667781666,,123456%23"]')).toHaveCount(2);
  await checkLayout(bob, "join");

  await bob.visit();
  await bob.row("FW: Review").click();
  await bob.page.getByRole("article").getByRole("button", { name: "Forward", exact: true }).click();
  await expect(bob.page.getByText("invite.ics")).toBeVisible();
});

scenario("an event is created from a message, in the calendar of its mailbox", async () => {
  const { anna, bob } = await managerAndDelegate();
  const inbox = await anna.folder("inbox");
  await anna.jmap("Mailbox/set", {
    update: {
      [inbox.id]: {
        shareWith: {
          [bob.accountId]: {
            mayReadItems: true,
            mayAddItems: true,
            mayRemoveItems: true,
            maySetSeen: true,
            maySetKeywords: true,
          },
        },
      },
    },
  });
  const mailbox = await api("POST", "/shared-mailboxes", { name: "support", members: ["bob"] });
  defer(() => api("DELETE", `/users/${mailbox.id}?remove_mailbox=true`));
  const { accounts } = await (await bob.context.request.get(`${URL}/jmap/session`)).json();
  const support = Object.keys(accounts).find((id) => accounts[id].name === "support@example.test");
  for (const accountId of [bob.accountId, anna.accountId, support]) {
    await receive(bob, { subject: "Lunch", text: "At noon?" }, accountId);
    await bob.button("More actions for this message").click();
    await bob.page.getByRole("menuitem", { name: "Create event" }).click();
    await expect(bob.dialog.getByLabel("Description")).toHaveValue(
      "Carla Weiss (carla@paper.example):\nAt noon?",
    );
    await bob.told("Event saved", () => bob.button("Save").click());
    assert.deepEqual(await titles(bob, accountId), ["Lunch"]);
  }
  await expect(bob.page.getByRole("checkbox", { name: /^Anna Example\s*Calendar/ })).toBeVisible();
  await shot(bob.page, "webmail-calendar-owners");
});

scenario(
  "a series moves to the owner's calendar with its file and its exceptions, but a meeting stays",
  async () => {
    const { anna, bob } = await managerAndDelegate();
    const links = {
      1: {
        blobId: await upload(bob, "Agenda", "text/plain"),
        title: "agenda.txt",
        contentType: "text/plain",
      },
    };
    await addEvent(bob, {
      title: "Board",
      start: "2099-01-05T09:00:00",
      links,
      recurrenceRule: { frequency: "weekly" },
      recurrenceOverrides: { "2099-01-12T09:00:00": { excluded: true } },
    });
    await addEvent(bob, {
      title: "Meeting",
      start: "2099-01-05T14:00:00",
      participants: { 1: { calendarAddress: "mailto:chen@example.test" } },
    });
    await openEvent(bob, "2099-01-05", "Board");
    await bob.button("Edit").click();
    await bob.dialog.getByRole("radio", { name: "All events" }).check();
    await bob.button("Continue").click();
    await bob.dialog.getByLabel("Start time").fill("10:00");
    await bob.dialog
      .getByLabel("Calendar", { exact: true })
      .selectOption("Calendar (Anna Example)");
    await expect(bob.dialog).toContainText("The event moves to another account.");
    await bob.told("Event moved", () => bob.button("Save").click());
    const [moved] = await anna.find("CalendarEvent", { title: "Board" });
    assert.deepEqual(
      [moved.start, moved.recurrenceOverrides],
      ["2099-01-05T10:00:00", { "2099-01-12T10:00:00": { excluded: true } }],
    );
    const file = await anna.context.request.get(
      `${URL}/jmap/download/${anna.accountId}/${Object.values(moved.links)[0].blobId}/agenda.txt`,
    );
    assert.equal(await file.text(), "Agenda");
    assert.deepEqual(await titles(bob), ["Meeting"]);

    await openEvent(bob, "2099-01-05", "Meeting");
    await bob.button("Edit").click();
    await bob.dialog
      .getByLabel("Calendar", { exact: true })
      .selectOption("Calendar (Anna Example)");
    await expect(bob.dialog.getByRole("alert")).toContainText("cannot be moved to another account");
  },
);

scenario(
  "a move warns about a private event, and keeps the original if it is refused",
  async () => {
    const { anna, bob } = await managerAndDelegate();
    await addEvent(anna, { uid: "fair", title: "Her fair", start: "2099-01-06T09:00:00" });
    await addEvent(bob, {
      uid: "fair",
      title: "His fair",
      start: "2099-01-05T09:00:00",
      privacy: "private",
    });
    await openEvent(bob, "2099-01-05", "His fair");
    await bob.button("Edit").click();
    await bob.dialog
      .getByLabel("Calendar", { exact: true })
      .selectOption("Calendar (Anna Example)");
    await expect(bob.dialog).toContainText("Because it is private");
    await bob.button("Save").click();
    await expect(bob.dialog.getByRole("alert")).toContainText("same UID");
    await checkLayout(bob, "move-refused");
    assert.deepEqual([await titles(anna), await titles(bob)], [["Her fair"], ["His fair"]]);
  },
);
