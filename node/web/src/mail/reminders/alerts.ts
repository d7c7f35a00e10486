// Finds the alerts of the user's own events and tasks. Every tab loads this file, so it leaves time zones to the server and needs no Temporal.
import { t } from "../../shared/language";
import type { Alert, CalendarEvent, Identity } from "../calendar/events";
import { findAll, getOne, update } from "../groupware/records";
import { call, type Got, ownAccount } from "../jmap/client";

/** An event, one of its occurrences, or a task. */
interface Item extends CalendarEvent { utcStart?: string; utcEnd?: string; taskListId?: string; due?: string }

export interface Reminder {
  /** Identifies one trigger time of one item. */
  key: string;
  item: Item;
  alertId: string;
  title: string;
  /** Both are in milliseconds since the epoch. */
  triggersAt: number;
  expiresAt: number;
}

const HOUR = 3_600_000;
/** The longest supported time between an alert and its event. It is also how long the reminder of a task is shown. */
const HORIZON = 15 * 24 * HOUR;
const COMMON = ["title", "alerts", "utcStart", "utcEnd", "showWithoutTime"];
const UNITS: Record<string, number> = { W: 168 * HOUR, D: 24 * HOUR, H: HOUR, M: 60_000, S: 1000 };

function triggerTime({ trigger: { when, offset = "", relativeTo } }: Alert, { utcStart = "", utcEnd = "" }: Item): number {
  if (when) return Date.parse(when);
  const length = [...offset.matchAll(/(\d+)([WDHMS])/g)].reduce((sum, [, count, unit]) => sum + Number(count) * UNITS[unit], 0);
  return Date.parse(relativeTo === "end" ? utcEnd : utcStart) + (offset.startsWith("-") ? -length : length);
}

function remindersOf(item: Item): Reminder[] {
  return Object.entries(item.alerts ?? {}).flatMap(([alertId, alert]) => {
    const triggersAt = triggerTime(alert, item);
    if (alert.action === "email" || Number.isNaN(triggersAt) || Date.parse(alert.acknowledged ?? "") >= triggersAt) return [];
    const expiresAt = item.taskListId ? triggersAt + HORIZON : Math.max(Date.parse(item.utcEnd!), triggersAt + HOUR / 4);
    return [{ key: `${ownAccount()} ${item.id} ${triggersAt}`, item, alertId, title: item.title || t("(no title)"), triggersAt, expiresAt }];
  });
}

/** Returns the reminders that have not been dismissed, earliest first. `timeZone` applies to all-day and floating times. */
export async function loadReminders(timeZone: string): Promise<Reminder[]> {
  const [after, before] = [-24 * HOUR, HORIZON].map((offset) => new Date(Date.now() + offset).toISOString().slice(0, 19));
  const events = await findAll<Item>("CalendarEvent", ownAccount(), { filter: { after, before }, expandRecurrences: true, timeZone },
    { timeZone, properties: [...COMMON, "baseEventId", "recurrenceId", "status", "locations", "participants"] });
  const isOpen = { operator: "NOT", conditions: [{ progress: "completed" }, { progress: "cancelled" }] };
  const tasks = await findAll<Item>("Task", ownAccount(), { filter: isOpen }, { timeZone, properties: [...COMMON, "taskListId"] });
  const declinedBy = (event: Item): (string | undefined)[] =>
    Object.values(event.participants ?? {}).filter((one) => one.participationStatus === "declined").map((one) => one.calendarAddress?.toLowerCase());
  const identities = events.some((event) => declinedBy(event).length > 0) ? (await call<Got<Identity>>("ParticipantIdentity/get", { ids: null })).list : [];
  const attended = events.filter((event) => event.status !== "cancelled" && !identities.some((me) => declinedBy(event).includes(me.calendarAddress.toLowerCase())));
  return [...attended, ...tasks].flatMap(remindersOf).sort((a, b) => a.triggersAt - b.triggersAt);
}

/** Dismisses reminders of one item on all devices (RFC 9074 §6). */
export async function acknowledge(reminders: Reminder[]): Promise<void> {
  const { id, baseEventId, recurrenceId, taskListId } = reminders[0].item;
  const series = baseEventId ? await getOne<Item>("CalendarEvent", ownAccount(), baseEventId, { properties: ["recurrenceOverrides"] }) : undefined;
  // Patching an ordinary occurrence would turn it into an exception. The time on the series covers only the alerts that have triggered.
  const target = series && !series.recurrenceOverrides?.[recurrenceId!] ? series.id : id;
  const now = `${new Date().toISOString().slice(0, 19)}Z`;
  await update(taskListId ? "Task" : "CalendarEvent", ownAccount(), target, Object.fromEntries(reminders.map(({ alertId }) => [`alerts/${alertId}/acknowledged`, now])));
}
