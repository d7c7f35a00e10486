// Working hours, the arrival zone of a flight, and the birthday calendar.
import assert from "node:assert/strict";
import { after, before } from "node:test";

import { assertAccessible, assertFits, DESK, launch, shot } from "./browser.js";
import { api } from "./console.js";
import { newUser } from "./new-users.js";
import { HOSTILE, person, URL } from "./planning.js";
import { defer, expect, scenario } from "./scenario.js";

const BERLIN = "Europe/Berlin";
const WORK_WEEK = ["mo", "tu", "we", "th", "fr"];
/** A Monday on which Berlin and Tokyo are eight hours apart. */
const MONDAY = "2099-01-05";

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

async function newPerson(name) {
  const id = await newUser(name);
  const tab = await person(browser, name, BERLIN, { path: null });
  const { accountId, list } = await tab.jmap("Calendar/get", { ids: null });
  return { ...tab, id, accountId, calendar: list[0] };
}

const hoursIn = (timeZone, start, end, days = WORK_WEEK) => ({
  timeZone,
  periods: [{ days, start: start * 60, end: end * 60 }],
});
const setHours = (who, hours) => who.jmap("WorkingHours/set", { update: { singleton: { hours } } });
const storedHours = async (who, accountId = who.accountId) =>
  (await who.jmap("WorkingHours/get", { accountId })).list[0].hours;

/** Returns the shaded hours of a day in the grid, such as "0-8 18-24". */
const shading = ({ page }, day) =>
  page
    .locator(`.cal-column[data-day="${day}"] .cal-off`)
    .evaluateAll((all) =>
      all
        .map(({ offsetTop, offsetHeight, parentElement }) =>
          [offsetTop, offsetTop + offsetHeight]
            .map((y) => Math.round((y / parentElement.offsetHeight) * 24))
            .join("-"),
        )
        .join(" "),
    );

const firstHour = ({ page }) =>
  page
    .locator(".cal-hours")
    .evaluate(({ scrollTop, scrollHeight }) => Math.round((scrollTop / scrollHeight) * 24));

async function checkLayout({ page }, name, subject) {
  await assertAccessible(page);
  await subject?.scrollIntoViewIfNeeded();
  await shot(page, `webmail-${name}`);
  await page.setViewportSize({ width: 390, height: 800 });
  await assertFits(page);
  await subject?.scrollIntoViewIfNeeded();
  await shot(page, `webmail-${name}-phone`);
  await page.setViewportSize(DESK);
}

/** The switch changes shortly after the click, which is too late for `check`. */
async function turnOnWorkingHours(page) {
  const toggle = page.getByRole("switch", { name: /^Set working hours/ });
  await toggle.click();
  await expect(toggle).toBeChecked();
}

scenario(
  "the grid shades the time outside the working hours and opens at their start",
  async () => {
    const anna = await newPerson("anna");
    const { page } = anna;
    await page.goto(`${URL}/settings/calendar`);
    await turnOnWorkingHours(page);
    const first = page.getByRole("group", { name: "Period 1" });
    await first.getByLabel("Start time").selectOption("300");
    await first.getByLabel("End time").selectOption("720");
    await anna.button("Add a period").click();
    const second = page.getByRole("group", { name: "Period 2" });
    await second.getByLabel("Start time").selectOption("780");
    await second.getByLabel("Fri").press("Space");
    const periods = [
      hoursIn(BERLIN, 5, 12),
      hoursIn(BERLIN, 13, 20, WORK_WEEK.slice(0, 4)),
    ].flatMap((one) => one.periods);
    await expect.poll(() => storedHours(anna)).toEqual({ timeZone: BERLIN, periods });
    await checkLayout(anna, "working-hours-settings", second);

    await page.goto(`${URL}/calendar/week/${MONDAY}`);
    await expect.poll(() => shading(anna, MONDAY)).toBe("0-5 12-13 20-24");
    assert.equal(await shading(anna, "2099-01-09"), "0-5 12-24");
    assert.equal(await shading(anna, "2099-01-10"), "0-24");
    assert.equal(await firstHour(anna), 5);
    await checkLayout(anna, "working-hours-week");

    // Another client removes the hours.
    await setHours(anna, null);
    await expect(page.locator(".cal-off")).toHaveCount(0);
  },
);

scenario("a delegate sets and sees the hours of the owner and of a shared mailbox", async () => {
  const anna = await newPerson("anna");
  const bob = await newPerson("bob");
  const { page } = bob;
  await anna.jmap("Calendar/set", {
    update: { [anna.calendar.id]: { shareWith: { [bob.accountId]: { mayWriteAll: true } } } },
  });
  const mailbox = await api("POST", "/shared-mailboxes", { name: "support", members: ["bob"] });
  defer(() => api("DELETE", `/users/${mailbox.id}?remove_mailbox=true`));
  const support = `a${mailbox.id.replaceAll("-", "")}`;
  await page.goto(`${URL}/settings/calendar`);
  await page.getByLabel("Whose working hours").selectOption(support);
  await turnOnWorkingHours(page);
  await expect.poll(() => storedHours(bob, support)).toEqual(hoursIn(BERLIN, 8, 18));
  assert.equal(await storedHours(bob), null);

  await setHours(anna, hoursIn("Asia/Tokyo", 10, 19));
  await setHours(bob, hoursIn(BERLIN, 9, 17));
  await page.goto(`${URL}/calendar/day/${MONDAY}`);
  await expect.poll(() => shading(bob, MONDAY)).toBe("0-9 17-24");
  await page.getByRole("checkbox", { name: "Calendar", exact: true }).click();
  await page.getByRole("checkbox", { name: /^support/i }).click();
  await expect.poll(() => shading(bob, MONDAY)).toBe("0-2 11-24");
  assert.equal(await firstHour(bob), 2);
});

scenario("a suggested time lies within the hours of a colleague in another zone", async () => {
  const anna = await newPerson("anna");
  const { page, dialog } = anna;
  await setHours(await newPerson("bob"), hoursIn("America/New_York", 9, 17, ["tu"]));
  await page.goto(`${URL}/calendar/day/${MONDAY}`);
  await anna.button("New event").click();
  await dialog.getByRole("combobox", { name: "Invite" }).fill("bo");
  await dialog.getByRole("option", { name: /Bob Example/ }).click();
  await expect(dialog).toContainText("Outside the working hours of Bob Example");
  await anna.button("Next free time").click();
  await expect(dialog).toContainText("Everyone is available.");
  await expect(dialog.getByLabel("Start time")).toHaveValue("15:00");
  // The strip runs from 7:00 to 19:00.
  const shaded = dialog.getByRole("img", { name: /^Bob Example/ }).locator(".cal-off");
  await expect(shaded).toHaveAttribute("style", /start: 0%; inline-size: 66\.6/);
  await checkLayout(anna, "working-hours-availability", shaded);
});

scenario("an imported flight keeps its arrival zone when it is moved", async () => {
  const anna = await newPerson("anna");
  await anna.dav("cal", "flight.ics", [
    "BEGIN:VCALENDAR",
    "VERSION:2.0",
    "BEGIN:VEVENT",
    "UID:flight",
    "SUMMARY:Flight",
    "DTSTART;TZID=Europe/Berlin:20990105T100000",
    "DTEND;TZID=Asia/Tokyo:20990106T060000",
    "END:VEVENT",
    "END:VCALENDAR",
  ]);
  await anna.page.goto(`${URL}/calendar/day/${MONDAY}`);
  const flight = anna.page.locator('[data-key]:has(b:text-is("Flight"))');
  await flight.press("Shift+ArrowDown");
  await anna.told("Event moved", () => anna.page.keyboard.press("Enter"));
  assert.match(await anna.dav("cal", "flight.ics"), /DTEND;TZID=Asia\/Tokyo:20990106T061500/);
  await flight.click();
  await expect(anna.dialog).toContainText("6:15 (Asia/Tokyo)");
});

scenario("the birthday calendar follows the contacts and the user's language", async () => {
  const anna = await newPerson("anna");
  const { page } = anna;
  const card = (name, ...lines) => [
    "BEGIN:VCARD",
    "VERSION:3.0",
    "UID:ida",
    `FN:${name}`,
    ...lines,
    "END:VCARD",
  ];
  const titles = async () => (await anna.find("CalendarEvent")).map(({ title }) => title);
  await anna.dav("card", "ida.vcf", card("Ida Berg", "BDAY:1980-01-06"));
  await page.goto(`${URL}/settings/calendar`);
  const birthdays = page.getByRole("switch", { name: /^Show a birthday calendar/ });
  await birthdays.click();
  await expect(birthdays).toBeChecked();

  await page.goto(`${URL}/calendar/week/${MONDAY}`);
  const allDay = page.getByRole("group", { name: "All day" });
  await allDay.getByRole("button", { name: /^Ida Berg’s birthday \(1980\)/ }).click();
  await expect(anna.dialog).toContainText("Birthdays");
  await expect(anna.button("Edit")).toHaveCount(0);
  await checkLayout(anna, "birthdays");
  await page.keyboard.press("Escape");
  await anna.dav("card", "ida.vcf", card(HOSTILE, "X-ANNIVERSARY:--0107"));
  await expect(allDay.getByRole("button")).toHaveText([`${HOSTILE}’s anniversary`]);

  await page.goto(`${URL}/settings/calendar`);
  await expect(birthdays).toBeChecked();
  await birthdays.click();
  await expect(birthdays).not.toBeChecked();
  assert.deepEqual(await titles(), []);

  await birthdays.click();
  await expect.poll(titles).toEqual([`${HOSTILE}’s anniversary`]);
  await anna.jmap("Preferences/set", { update: { singleton: { language: "de" } } });
  await expect.poll(titles).toEqual([`${HOSTILE}: Jahrestag`]);
});
