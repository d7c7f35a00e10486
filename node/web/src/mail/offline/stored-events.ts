// Reads the stored events, and notes which months the user has viewed.
import type { CalendarEvent } from "../calendar/events";
import type { Day } from "../calendar/time";
import type { Folder } from "../groupware/folders";
import { signal } from "../shell/signal";
import { eventsBetween, monthsCovering, withViewed } from "./months";
import { readRecord, type StoredRecord } from "./record-store";

export type Calendar = Pick<Folder, "accountId" | "id" | "myRights">;

/** The months that were viewed in this tab and are not yet in the stored list. */
export const viewedMonths = signal<string[]>([]);

export function noteViewed(first: Day, last: Day): void {
  viewedMonths.set(withViewed(viewedMonths.get(), monthsCovering(first, last)));
}

/** The key contains the rights, so that events are dropped when the user may see less of them. */
export function eventsKey({ accountId, id, myRights }: Calendar, month: string): string {
  const rights = Object.keys(myRights).filter((name) => myRights[name]);
  return `events/${accountId}/${id}/${rights.sort().join()}/${month}`;
}

/** Returns nothing unless all calendars are stored, because a missing one would look free. */
export async function storedEvents(
  calendars: Calendar[],
  first: Day,
  last: Day,
  zone: string,
): Promise<StoredRecord<CalendarEvent[]> | undefined> {
  const months = monthsCovering(first, last);
  const keys = calendars.flatMap((calendar) => months.map((month) => eventsKey(calendar, month)));
  const records = await Promise.all(keys.map((key) => readRecord<CalendarEvent[]>(key)));
  if (!records.every((record) => record !== undefined)) return undefined;
  const events = records.flatMap(({ value }) => value);
  const distinct = new Map(events.map((event) => [`${event.accountId} ${event.id}`, event]));
  return {
    value: eventsBetween([...distinct.values()], first, last, zone),
    savedAt: Math.min(Date.now(), ...records.map(({ savedAt }) => savedAt)),
  };
}
