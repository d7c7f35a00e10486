// Changes of events: of one date, of a series from a date on, or of all of it. Each says how it is taken back.
import { t } from "../../shared/language";
import type { Folder } from "../groupware/folders";
import { rebased, updateRebased } from "../groupware/concurrent";
import { changing, create, destroy, difference, getOne, inverse, orNull, type Patch, recover, update } from "../groupware/records";
import { ownAccount } from "../jmap/client";
import { notify } from "../notices";
import { requireConnection } from "../offline/require-connection";
import { type Answer, type CalendarEvent, defaultAlerts, EVENT, hasGuests, type Shown } from "./events";
import { saveFiles } from "./saved-files";
import { ALL_DATES, editSeries, endSeries, moveSeries, restOf, startOfOccurrence } from "./series";
import { type Times, timingOf } from "./time";

export type Scope = "one" | "following" | "all";
type Undo = () => Promise<unknown>;

const TELL = { sendSchedulingMessages: true };
const patch = ({ accountId, id }: CalendarEvent, changes: Patch) => update(EVENT, accountId, id, changes, TELL);

export const seriesOf = async ({ accountId, id, baseEventId }: CalendarEvent) =>
  ({ ...(await getOne<CalendarEvent>(EVENT, accountId, baseEventId ?? id)), accountId });

function done(text: string, undo?: Undo) {
  notify({ text, undo: undo && (() => changing(EVENT, undo)) });
}

/** What a change is made to. With `before`, `event` is not stored yet: it is the rest of that series from one of its dates on. */
export interface Subject {
  event: CalendarEvent;
  before?: CalendarEvent;
  /** The occurrence that the user has opened, if the change applies from there on. */
  opened?: CalendarEvent;
}

export async function subjectOf(event: CalendarEvent, scope: Scope): Promise<Subject> {
  if (scope === "one" || !event.baseEventId) return { event };
  await requireConnection();
  const series = await seriesOf(event);
  if (scope === "all") return { event: series };
  if (event.recurrenceId! <= series.start) return { event: series, opened: event };
  return { before: series, opened: event, event: { ...series, ...(await restOf(event)), uid: crypto.randomUUID() } };
}

async function patched(event: CalendarEvent, changes: Patch): Promise<Undo> {
  const movesExceptions = !event.baseEventId && ("recurrenceRule" in changes || (!!event.recurrenceRule && "start" in changes));
  const dates = movesExceptions && inverse(await seriesOf(event), { start: null, recurrenceRule: null, recurrenceOverrides: null });
  // Undoing restores the stored lists, which include what others have changed while the editor was open.
  const previous = await saveFiles(event.accountId, { ...(await rebased(EVENT, event.accountId, event.id, event, inverse(event, changes))), ...dates });
  await updateRebased(EVENT, event.accountId, event.id, event, changes, event.baseEventId ? TELL : ALL_DATES);
  return async () => patch(event, await previous());
}

export async function addEvent(accountId: string, wanted: Patch) {
  const event: Patch = { "@type": "Event", ...wanted };
  const id = await changing(EVENT, () => create(EVENT, accountId, event, ALL_DATES));
  done(hasGuests(event) ? t("Invitations sent.") : t("Event saved."), () => destroy(EVENT, accountId, id, TELL));
}

async function storeEdit({ event, before, opened }: Subject, wanted: Patch): Promise<Undo> {
  if (!opened) return patched(event, wanted);
  const changes = await rebased(EVENT, event.accountId, event.id, event, wanted);
  const start = typeof changes.start === "string" && { start: startOfOccurrence(opened, event.start, changes.start) };
  return editSeries(opened, "following", { ...changes, ...start }, before && { token: event.uid!, series: before });
}

export async function changeEvent(subject: Subject, changes: Patch) {
  if (Object.keys(changes).length > 0) done(t("Event saved."), await changing(EVENT, () => storeEdit(subject, changes)));
}

export async function moveEvent({ event, start, end }: Shown, times: Times, scope: Scope, zone: string) {
  const timing = timingOf(times, zone, event.timeZone ?? null);
  const own = { start: timing.start, duration: timing.duration! };
  const changes = difference({ ...event }, own);
  const action = () => (scope === "one" || !event.baseEventId ? patched(event, changes) : moveSeries(event, scope, changes));
  const shown = (list: CalendarEvent[]) => list.map((one) => (one.id === event.id && one.accountId === event.accountId ? { ...one, ...own } : one));
  if (!times.start.equals(start) || !times.end.equals(end)) done(t("Event moved."), await changing(EVENT, action, shown));
}

export async function removeEvent(event: CalendarEvent, scope: Scope) {
  const { accountId } = event;
  const action = async (): Promise<Undo> => {
    const series = await seriesOf(event);
    if (scope === "following" && event.baseEventId && event.recurrenceId! > series.start) return endSeries(series, event);
    const subject = scope === "one" ? event : series;
    const lost = subject.baseEventId ? { recurrenceOverrides: series.recurrenceOverrides ?? null } : { ...series };
    const previous = await saveFiles<Patch>(accountId, hasGuests(event) ? {} : lost);
    await destroy(EVENT, accountId, subject.id, TELL);
    return async () => (subject.baseEventId ? patch(series, await previous()) : recover(EVENT, accountId, await previous()));
  };
  const goes = (one: CalendarEvent) => one.accountId === accountId && (one.id === event.id
    || (scope !== "one" && !!event.baseEventId && one.baseEventId === event.baseEventId && (scope === "all" || one.recurrenceId! >= event.recurrenceId!)));
  const undo = await changing(EVENT, action, (list: CalendarEvent[]) => list.filter((one) => !goes(one)));
  // what others have been told cannot be taken back
  done(t("Event deleted."), hasGuests(event) ? undefined : undo);
}

async function defaultAlertsOf({ accountId, calendarIds, showWithoutTime }: CalendarEvent): Promise<CalendarEvent["alerts"]> {
  const isOwn = accountId === ownAccount();
  const shared = isOwn ? undefined : await getOne<Pick<Folder, "ownerReminders">>("Calendar", accountId, Object.keys(calendarIds)[0]);
  return orNull(defaultAlerts({ ...shared, isOwn }, !!showWithoutTime));
}

export async function answer(event: CalendarEvent, guest: string, status: Answer, scope: Scope, note = "") {
  await requireConnection();
  // The opened date may have a response already, although the series has none.
  const target = scope === "one" || !event.baseEventId ? event : await seriesOf(event);
  const isFirstResponse = (target.participants?.[guest]?.participationStatus ?? "needs-action") === "needs-action";
  const alerts = isFirstResponse && status !== "declined" && !target.alerts && (await defaultAlertsOf(target));
  const response = { [`participants/${guest}/participationStatus`]: status, [`participants/${guest}/participationComment`]: note.trim() || null };
  await changing(EVENT, () => updateRebased(EVENT, event.accountId, event.id, event, { ...response, ...(alerts && { alerts }) }, target.baseEventId ? TELL : ALL_DATES));
  done(t("Response sent."));
}

/** The properties that define when an event takes place. A change to one of them voids the user's response. */
const TIMING = ["start", "duration", "timeZone", "showWithoutTime", "recurrenceRule"] as const;

/** Stores the version `sent`, which the server has not applied. The user's reminders and other settings are kept. */
export async function applyUpdate(event: CalendarEvent, sent: CalendarEvent, guest: string) {
  const names = [...TIMING, "sequence", "title", "description", "status", "locations", "virtualLocations", "links"] as const;
  const changes = difference({ ...event }, Object.fromEntries(names.map((name) => [name, sent[name] ?? null])));
  if (TIMING.some((name) => name in changes)) changes[`participants/${guest}/participationStatus`] = "needs-action";
  if (sent.recurrenceOverrides) changes.recurrenceOverrides = sent.recurrenceOverrides;
  await changing(EVENT, () => update(EVENT, event.accountId, event.id, changes));
  done(t("Event updated."));
}
