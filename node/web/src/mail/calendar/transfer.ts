// Moves an event to another account. JMAP moves events only within an account, so the event is
// created in the target before it is deleted from the source.
import { t } from "../../shared/language";
import { rebasedOn } from "../groupware/concurrent";
import type { Folder } from "../groupware/folders";
import { changing, create, destroy, type Patch, update } from "../groupware/records";
import { isPassing } from "../jmap/client";
import { notify } from "../notices";
import { seriesOf, type Subject } from "./changes";
import { type CalendarEvent, EVENT } from "./events";
import { saveFiles } from "./saved-files";
import { ALL_DATES } from "./series";

const SCHEDULING = { sendSchedulingMessages: true };
const TIMING = [
  "start",
  "duration",
  "timeZone",
  "endTimeZone",
  "showWithoutTime",
  "recurrenceRule",
];

/** A meeting stays in its account, because its organiser and attendees cannot be exchanged. */
export function canTransfer({ event, before }: Subject): boolean {
  const overridden = Object.values(event.recurrenceOverrides ?? {}).flatMap(Object.keys);
  const isMeeting =
    !!event.participants || overridden.some((name) => name.startsWith("participants"));
  return !before && !event.baseEventId && !isMeeting;
}

/** Explains why a meeting stays in its account, and how the user gets the same result. */
export function transferRefusal({ isOrigin }: CalendarEvent): string {
  const remedy =
    isOrigin === false
      ? t("The invitation is personal. To pass it on, open the event and choose Forward.")
      : t(
          "Its organiser cannot be changed. Delete it, which cancels it for the guests, and invite them again from the other calendar.",
        );
  return `${t("An event with guests cannot be moved to another account.")} ${remedy}`;
}

async function transfer(original: CalendarEvent, changes: Patch, target: Folder): Promise<void> {
  const event = await seriesOf(original);
  if (!canTransfer({ event })) throw new Error(transferRefusal(event));
  const merged = rebasedOn(event, original, changes);
  // A series is rescheduled once it is stored, so that the server takes its exceptions along.
  const isSeries = !!event.recurrenceRule || !!merged.recurrenceRule;
  const isDeferred = ([name]: [string, unknown]): boolean => isSeries && TIMING.includes(name);
  const deferred = Object.entries(merged).filter(isDeferred);
  const immediate = Object.entries(merged).filter((entry) => !isDeferred(entry));
  const changed = { ...event, ...Object.fromEntries(immediate) };
  const withFiles = await saveFiles(event.accountId, {
    ...changed,
    calendarIds: { [target.id]: true },
    alerts: target.maySetReminders ? changed.alerts : null,
  });
  const id = await create(EVENT, target.accountId, await withFiles(), SCHEDULING);
  try {
    if (deferred.length > 0)
      await update(EVENT, target.accountId, id, Object.fromEntries(deferred), ALL_DATES);
    await destroy(EVENT, event.accountId, event.id);
  } catch (error) {
    // The copy is removed only if the original certainly remains. Otherwise both could be lost.
    if (!isPassing(error) && (await seriesOf(event)))
      await destroy(EVENT, target.accountId, id, SCHEDULING);
    throw error;
  }
}

/** Applies the editor's `changes` and moves the event to `target`. */
export async function transferEvent(
  event: CalendarEvent,
  changes: Patch,
  target: Folder,
): Promise<void> {
  await changing(EVENT, () => transfer(event, changes, target));
  notify({ text: t("Event moved.") });
}
