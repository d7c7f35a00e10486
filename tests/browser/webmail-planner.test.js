// Planning for several people: bob is the delegate of anna, and chen is their colleague.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, assertFits, DESK, launch, shot } from "./browser.js";
import { api } from "./console.js";
import { newUser } from "./new-users.js";
import { person, URL } from "./planning.js";
import { defer, expect, scenario } from "./scenario.js";

const ZONE = "Europe/Berlin";
const DAY = "2099-01-05";

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

async function newPerson(name) {
  const id = await newUser(name);
  const tab = await person(browser, name, ZONE, { path: null });
  const { accountId, list } = await tab.jmap("Calendar/get", { ids: null });
  return { ...tab, id, accountId, calendar: list[0], address: `${name}@example.test` };
}

async function office() {
  const anna = await newPerson("anna");
  const bob = await newPerson("bob");
  const chen = await newPerson("chen");
  await api("POST", `/users/${anna.id}/delegates`, { who: bob.address });
  await anna.jmap("Calendar/set", {
    update: { [anna.calendar.id]: { shareWith: { [bob.accountId]: { mayWriteAll: true } } } },
  });
  return { anna, bob, chen };
}

function addEvent(who, title, hour, more) {
  const timing = { start: `${DAY}T${hour}:00:00`, duration: "PT90M", timeZone: ZONE };
  const event = { calendarIds: { [who.calendar.id]: true }, title, ...timing, ...more };
  return who.jmap("CalendarEvent/set", { create: { event }, sendSchedulingMessages: true });
}

const prefer = (who, singleton) => who.jmap("Preferences/set", { update: { singleton } });
const showDay = (who) => who.page.goto(`${URL}/calendar/day/${DAY}`);
const box = (within, title) => within.locator(`[data-key]:has(b:text-is("${title}"))`);

async function checkLayout({ page }, name) {
  await assertAccessible(page);
  await shot(page, `webmail-${name}`);
  await page.setViewportSize({ width: 390, height: 800 });
  await assertFits(page);
  await shot(page, `webmail-${name}-phone`);
  await page.setViewportSize(DESK);
}

scenario("people are shown side by side, and an event is created in its column", async () => {
  const { anna, bob, chen } = await office();
  const { page } = bob;
  const mailbox = await api("POST", "/shared-mailboxes", { name: "support", members: ["bob"] });
  defer(() => api("DELETE", `/users/${mailbox.id}?remove_mailbox=true`));
  const allDay = { showWithoutTime: true, timeZone: null, duration: "P1D" };
  await addEvent(anna, "Fair", "00", allDay);
  await addEvent(anna, "Board", "09");
  await addEvent(bob, "Filing", "09");
  await addEvent(chen, "Dentist", "09");
  await prefer(bob, { colleagues: [{ id: chen.accountId, name: "Chen Example" }] });
  await showDay(bob);
  await page.getByLabel("People side by side").check();
  await expect
    .poll(async () => (await bob.jmap("Preferences/get", { ids: null })).list[0].sideBySide)
    .toBe(true);
  await page.reload();

  const pane = (name) => page.locator(".cal-panes").getByRole("group", { name, exact: true });
  const nine = [
    box(pane("My calendars"), "Filing"),
    box(pane("Anna Example"), "Board"),
    box(pane("Chen Example"), "Chen Example"),
  ];
  const tops = () => Promise.all(nine.map(async (one) => (await one.boundingBox()).y));
  const [top] = await tops();
  await expect(page.locator("[data-key]")).toHaveCount(4);
  await pane("Anna Example")
    .locator(".cal-hours")
    .evaluate((hours) => hours.scrollBy(0, 48));
  await expect.poll(tops).toEqual([top - 48, top - 48, top - 48]);

  const create = async (title, open) => {
    await open();
    await bob.dialog.getByLabel("Title").fill(title);
    await bob.told("Event saved", () => bob.button("Save").click());
  };
  const column = (name) => pane(name).locator(".cal-column");
  const click = (name) => () => column(name).click({ position: { x: 20, y: 14 * 48 + 5 } });
  await create("Own", click("My calendars"));
  await create("Dragged", async () => {
    const { x, y } = await column("Anna Example").boundingBox();
    await page.mouse.move(x + 20, y + 12 * 48 + 5);
    await page.mouse.down();
    await page.mouse.move(x - 20, y + 13 * 48);
    await expect(pane("Anna Example").locator(".cal-ghost")).toBeVisible();
    await expect(page.locator(".cal-ghost")).toHaveCount(1);
    await page.mouse.up();
  });
  await create("Shift", () => page.getByLabel(/^New event in .*support/i).press("Enter"));
  await expect(box(page.getByRole("group", { name: /^support/i }), "Shift")).toBeVisible();
  const titles = async (who) => (await who.find("CalendarEvent", {})).map(({ title }) => title);
  assert.deepEqual((await titles(anna)).sort(), ["Board", "Dragged", "Fair"]);
  assert.deepEqual((await titles(bob)).sort(), ["Filing", "Own"]);
  await bob.told("You cannot edit any calendar in this column", click("Chen Example"));
  await bob.clear();
  await checkLayout(bob, "side-by-side-day");

  await bob.button("Work week").click();
  await expect(column("Anna Example")).toHaveCount(5);
  await checkLayout(bob, "side-by-side-week");
  await page.getByLabel("People side by side").uncheck();
  await expect(page.locator(".cal-column")).toHaveCount(5);
});

async function openEvent(who, title) {
  await showDay(who);
  await box(who.page, title).click();
}

async function ews(who, body) {
  const types = "http://schemas.microsoft.com/exchange/services/2006";
  const response = await who.context.request.post(`${URL}/EWS/Exchange.asmx`, {
    headers: {
      Authorization: `Basic ${btoa(`${who.address}:${process.env.POSTHOUSE_PASSWORD}`)}`,
      "Content-Type": "text/xml",
    },
    data: `<s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/" xmlns:t="${types}/types"
      xmlns="${types}/messages"><s:Header><t:RequestServerVersion Version="Exchange2016"/></s:Header>
      <s:Body>${body}</s:Body></s:Envelope>`,
  });
  const text = await response.text();
  assert.match(text, /ResponseClass="Success"/);
  return text;
}

/** Returns the calendar as Outlook for Mac reads it. */
const ewsCalendar = (who) =>
  ews(
    who,
    `<FindItem Traversal="Shallow"><ItemShape><t:BaseShape>AllProperties</t:BaseShape></ItemShape>
    <ParentFolderIds><t:DistinguishedFolderId Id="calendar"/></ParentFolderIds></FindItem>`,
  );

function ewsCreate(who, title, hour, { categories = "", status = "Busy" }) {
  const time = (minute) => `${DAY}T${hour}:${minute}:00+01:00`;
  return ews(
    who,
    `<CreateItem SendMeetingInvitations="SendToNone"><Items><t:CalendarItem>
    <t:Subject>${title}</t:Subject>${categories}<t:Start>${time("00")}</t:Start><t:End>${time("59")}</t:End>
    <t:LegacyFreeBusyStatus>${status}</t:LegacyFreeBusyStatus></t:CalendarItem></Items></CreateItem>`,
  );
}

scenario("the owner, the delegate and Outlook see the same categories", async () => {
  const { anna, bob } = await office();
  const categories = "<t:Categories><t:String>Travel</t:String></t:Categories>";
  await ewsCreate(anna, "Flight", "08", { categories });
  await addEvent(anna, "Board", "10");
  await addEvent(bob, "Filing", "12");
  const field = bob.dialog.getByLabel("Add a category").first();
  for (const [owner, title, suggestion] of [
    [anna, "Board", "Travel"],
    [bob, "Filing", "Red category"],
  ]) {
    await openEvent(bob, title);
    await bob.button("Edit").click();
    await field.click();
    await bob.dialog.getByRole("option", { name: suggestion }).click();
    await field.fill("Wrong, VIP <b>");
    await field.press("Enter");
    await bob.button("Remove Wrong").click();
    if (owner === anna) await checkLayout(bob, "category-editor");
    await bob.told("Event saved", () => bob.button("Save").click());
    const expected = `<t:String>${suggestion}</t:String><t:String>VIP &lt;b&gt;</t:String>`;
    expect(await ewsCalendar(owner)).toContain(expected);
  }
  await openEvent(anna, "Board");
  await expect(anna.dialog.getByRole("listitem")).toHaveText(["Travel", "VIP <b>"]);
  const fill = (who, title) =>
    box(who.page, title).evaluate((element) => getComputedStyle(element).backgroundColor);
  const travel = await fill(anna, "Flight");
  assert.deepEqual([await fill(anna, "Board"), await fill(bob, "Board")], [travel, travel]);
  await expect(box(bob.page, "Filing")).toHaveAttribute("data-category", "red");
  await checkLayout(anna, "categories");
});

scenario("Show as is the same in the grid, in free/busy times and in Outlook", async () => {
  const { anna, bob, chen } = await office();
  const states = [
    ["Free", "Free"],
    ["WorkingElsewhere", "Working elsewhere"],
    ["Tentative", "Tentative"],
    ["OOF", "Out of office"],
  ];
  for (const [index, [status]] of states.entries()) {
    await ewsCreate(anna, `Event ${index}`, 10 + index, { status });
  }
  await prefer(chen, { colleagues: [{ id: anna.accountId, name: "Anna Example" }] });
  await showDay(anna);
  await showDay(chen);
  for (const [index, [, text]] of states.entries()) {
    await expect(box(anna.page, `Event ${index}`)).toHaveAccessibleName(new RegExp(`, ${text}$`));
  }
  const periods = box(chen.page, "Anna Example");
  await expect(periods).toHaveCount(2);
  await expect(periods.first()).toHaveAttribute("data-show-as", "tentative");
  await periods.last().click();
  await expect(chen.dialog).toContainText("Shown as: Out of office");
  await checkLayout(anna, "show-as");

  await chen.page.keyboard.press("Escape");
  await chen.button("New event").click();
  await chen.dialog.getByLabel("Invite").first().fill(anna.address);
  await chen.page.keyboard.press("Enter");
  const strip = chen.dialog.getByRole("img", { name: /^anna.*\(Tentative\).*\(Out of office\)/i });
  await expect(strip).toBeVisible();
  await shot(chen.page, "webmail-show-as-availability");

  await addEvent(bob, "Filing", "15");
  await openEvent(bob, "Filing");
  for (const [status, label] of states) {
    await bob.button("Edit").click();
    await bob.dialog.getByLabel("Show as").selectOption({ label });
    await bob.told("Event saved", () => bob.button("Save").click());
    expect(await ewsCalendar(bob)).toContain(`<t:LegacyFreeBusyStatus>${status}<`);
    await box(bob.page, "Filing").click();
    await expect(bob.dialog).toContainText(`Shown as: ${label}`);
  }
  await openEvent(bob, "Event 3");
  await bob.button("Edit").click();
  await expect(bob.dialog.getByLabel("Show as")).toHaveValue("outOfOffice");
  await bob.dialog.getByLabel("Show as").selectOption("busy");
  await bob.told("Event saved", () => bob.button("Save").click());
  expect(await ewsCalendar(anna)).not.toContain(">OOF<");
});

const guests = (who) => ({ participants: { 1: { calendarAddress: `mailto:${who.address}` } } });

async function openMessage(who, subject) {
  await who.page.goto(URL);
  await who.row(subject).click();
}

async function responseOf(guest, owner) {
  const [event] = await owner.find("CalendarEvent", {});
  const isGuest = ({ calendarAddress }) => calendarAddress === `mailto:${guest.address}`;
  return Object.values(event?.participants ?? {}).find(isGuest)?.participationStatus;
}

async function forward(who, title, recipient) {
  await openEvent(who, title);
  await who.button("Forward").click();
  await who.dialog.getByLabel("To", { exact: true }).first().fill(recipient.address);
  await who.page.keyboard.press("Enter");
}

for (const [calendar, guestName] of [
  ["the user's own", "bob"],
  ["the manager's", "anna"],
]) {
  scenario(`a meeting is forwarded from ${calendar} calendar, and accepted`, async () => {
    const people = await office();
    const { bob, chen } = people;
    const dora = await newPerson("dora");
    const guest = people[guestName];
    await addEvent(chen, "Budget", "10", {
      ...guests(guest),
      recurrenceRule: { frequency: "weekly" },
    });
    await forward(bob, "Budget", dora);
    await bob.dialog.getByLabel("Note to the recipients").fill("Please come too.");
    await checkLayout(bob, "forward-meeting");
    await bob.told("Meeting forwarded", () => bob.button("Send").click());

    await openMessage(dora, "FW: Invitation: Budget");
    const [message] = await dora.find("Email", {});
    assert.equal(message.from[0].email, guest.address);
    await dora.told("Response sent", () => dora.button("Accept").click());
    await openMessage(chen, "Accepted: Budget");
    await expect(chen.row("Meeting forwarded: Budget")).toBeVisible();
    const card = chen.page.getByRole("region", { name: "Invitation" });
    await expect(card).toContainText(
      `${dora.address} has responded (accepted), but is not a guest`,
    );
    assert.equal(await responseOf(dora, chen), undefined);
    await checkLayout(chen, "uninvited-reply");
    await chen.told("Guest added", () => chen.button("Add to the guests").click());
    assert.equal(await responseOf(dora, chen), "accepted");
    await expect(chen.button("Add to the guests")).toHaveCount(0);

    const [{ id }] = await chen.find("CalendarEvent", {});
    const update = { [id]: { title: "Budget 2099" } };
    await chen.jmap("CalendarEvent/set", { update, sendSchedulingMessages: true });
    const titles = async () => (await dora.find("CalendarEvent", {})).map(({ title }) => title);
    await expect.poll(titles).toEqual(["Budget 2099"]);
    assert.equal(await responseOf(dora, dora), "accepted");
  });
}

scenario(
  "a delegate adds guests to the manager's meeting, by forwarding and from a reply",
  async () => {
    const { anna, bob, chen } = await office();
    const dora = await newPerson("dora");
    await addEvent(anna, "Board", "10", guests({ address: "admin@example.test" }));
    await forward(bob, "Board", chen);
    await bob.told("Invitations sent", () => bob.button("Send").click());
    await forward(chen, "Board", dora);
    await chen.told("Meeting forwarded", () => chen.button("Send").click());
    await openMessage(dora, "FW: Invitation: Board");
    await dora.told("Response sent", () => dora.button("Maybe").click());
    await openMessage(bob, "Tentative: Board");
    await bob.told("Guest added", () => bob.button("Add to the guests").click());
    const responses = [await responseOf(chen, anna), await responseOf(dora, anna)];
    assert.deepEqual(responses, ["needs-action", "tentative"]);
  },
);

scenario("moving a meeting to the manager's calendar is refused with the remedy", async () => {
  const { anna, bob, chen } = await office();
  await addEvent(bob, "Organised", "10", guests(chen));
  await addEvent(chen, "Invited", "12", guests(bob));
  for (const [title, remedy] of [
    ["Organised", "invite them again from the other calendar"],
    ["Invited", "choose Forward"],
  ]) {
    await openEvent(bob, title);
    await bob.button("Edit").click();
    const calendar = bob.dialog.getByLabel("Calendar", { exact: true });
    await calendar.selectOption("Calendar (Anna Example)");
    await expect(bob.dialog.getByRole("alert")).toContainText(remedy);
    await shot(bob.page, "webmail-meeting-stays");
    await bob.dialog.getByRole("button", { name: /^Save/ }).click();
    await expect(bob.dialog.locator(".gw-form-end").getByRole("alert")).toContainText(remedy);
  }
  assert.equal((await bob.find("CalendarEvent", {})).length, 2);
  assert.deepEqual(await anna.find("CalendarEvent", {}), []);
});
