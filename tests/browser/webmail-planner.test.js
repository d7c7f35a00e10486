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
const box = (within, title) => within.locator(`[data-key][aria-label^="${title},"]`);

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
