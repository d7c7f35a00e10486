// Series in the calendar of the webmail: availability on all dates, splitting, responses and proposals. Needs admin.
import { after, before } from "node:test";

import { launch } from "./browser.js";
import { newUser } from "./new-users.js";
import { person } from "./planning.js";
import { expect, scenario } from "./scenario.js";
import { becomes } from "./waiting.js";

const BERLIN = "Europe/Berlin";

let browser;
before(async () => { browser = await launch(); });
after(() => browser?.close());

async function newPerson(name) {
  await newUser(name);
  return person(browser, name, BERLIN);
}

async function add(who, event) {
  const [{ id }] = await who.folders("Calendar");
  await who.jmap("CalendarEvent/set", { create: { made: { calendarIds: { [id]: true }, duration: "PT1H", timeZone: BERLIN, ...event } } });
}

async function open(who, day) {
  await who.go(`/calendar/day/${day}`);
  await who.page.locator(`[data-cells="hours"] [data-day="${day}"]`).waitFor();
  await who.page.locator('.cal-area[aria-busy="false"] [data-key]:has(b:text-is("Review"))').click();
}

async function edit(who, day, scope) {
  await open(who, day);
  await who.button("Edit", who.dialog).click();
  await who.dialog.getByRole("radio", { name: scope, exact: true }).check();
  await who.button("Continue", who.dialog).click();
}

/** Returns "10T09 accepted" for each date of the review in March, with Bob's response. */
async function dates(who) {
  const filter = { title: "Review", after: "2098-03-01T00:00:00", before: "2098-04-01T00:00:00" };
  const { ids } = await who.jmap("CalendarEvent/query", { filter, expandRecurrences: true });
  const { list } = await who.jmap("CalendarEvent/get", { ids });
  const response = ({ participants }) => Object.values(participants).find((one) => one.calendarAddress.startsWith("mailto:bob")).participationStatus;
  return list.map((one) => `${one.start.slice(8, 13)} ${response(one)}`).toSorted();
}

scenario("a series is checked on all dates, answered and negotiated, and split despite a lost response", async () => {
  const anna = await newPerson("anna");
  const bob = await newPerson("bob");
  await add(bob, { title: "Dentist", start: "2098-03-17T09:00:00" });
  await add(anna, { title: "Review", start: "2098-03-03T09:00:00", recurrenceRule: { frequency: "weekly", count: 3 } });
  await edit(anna, "2098-03-03", "All events");
  await anna.dialog.getByRole("combobox", { name: "Invite" }).fill("bo");
  await anna.dialog.getByRole("option", { name: /Bob Example/ }).click();
  await expect(anna.dialog).toContainText(/Bob Example is busy on 17 Mar 2098/);
  await anna.told("saved", () => anna.button("Save and send").click());

  await open(bob, "2098-03-10");
  await bob.button("Propose a new time").click();
  await bob.dialog.getByLabel("Start time").fill("11:00");
  await bob.dialog.getByLabel("Note to the organiser").fill("After the train");
  await bob.told("Proposal sent", () => bob.button("Send proposal").click());
  await becomes(() => dates(anna), ["03T09 needs-action", "10T09 tentative", "17T09 needs-action"]);
  await open(anna, "2098-03-10");
  await expect(anna.dialog).toContainText(/Bob Example proposes .*11:00.*After the train/);
  await anna.told("moved", () => anna.button("Accept proposal").click());
  await anna.page.keyboard.press("Escape");

  await becomes(() => dates(bob), ["03T09 needs-action", "10T11 needs-action", "17T09 needs-action"]);
  await open(bob, "2098-03-10");
  await bob.told("Response sent", () => bob.button("Accept", bob.dialog).click());
  await becomes(() => dates(anna), ["03T09 accepted", "10T11 accepted", "17T09 accepted"]);

  await edit(anna, "2098-03-10", "This and following events");
  await expect(anna.dialog.getByLabel("Start time")).toHaveValue("11:00");
  await anna.dialog.getByLabel("Start time").fill("14:00");
  let isLost = false;
  await anna.page.route("**/jmap/api", async (route) => {
    if (isLost || !route.request().postData().includes("splitToken")) return route.fallback();
    isLost = true;
    await route.fetch();
    return route.fulfill({ status: 502 });
  });
  await anna.told("saved", () => anna.button("Save and send").click());
  for (const who of [anna, bob]) await becomes(() => dates(who), ["03T09 accepted", "10T14 needs-action", "17T14 needs-action"]);
});
