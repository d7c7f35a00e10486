// Changes of events: of one date, of a series from a date on, or of all of it. Each says how it is taken back.
import { Temporal } from "temporal-polyfill";

import { Problem, staleSave } from "../../shared/api/client";
import { t } from "../../shared/language";
import type { Folder } from "../groupware/folders";
import { rebased, rebasedOn, updateRebased } from "../groupware/concurrent";
import { asNew, changing, destroy, difference, getOne, inverse, isSame, orNull, type Patch, recover, update } from "../groupware/records";
import { call, isPassing, ownAccount, type SetAnswer, settled, whole } from "../jmap/client";
import { notify } from "../notices";
import { requireConnection } from "../offline/require-connection";
import { type Answer, type CalendarEvent, datesBetween, defaultAlerts, EVENT, hasGuests, type Shown } from "./events";
import { type Rule, ruleMoved } from "./rule";
import { saveFiles } from "./saved-files";
import { isBefore, type Local, localText, type Times, timingOf } from "./time";

export type Scope = "one" | "following" | "all";
type Undo = () => Promise<unknown>;

const TELL = { sendSchedulingMessages: true };
const local = (text: string) => Temporal.PlainDateTime.from(text);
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
}

const overrides = (event: CalendarEvent, keep: (date: string, override: Patch) => boolean) =>
  orNull(Object.fromEntries(Object.entries(event.recurrenceOverrides ?? {}).filter(([date, override]) => keep(date, override))));

/** How many dates the rule makes before one of them: also those that were removed or moved count. */
async function datesBefore(series: CalendarEvent, date: string): Promise<number> {
  const dates = new Set(Object.keys(series.recurrenceOverrides ?? {}));
  for (let from = local(series.start).subtract({ days: 1 }); isBefore(from, local(date)); from = from.add({ days: 360 })) {
    const found = await datesBetween(series.accountId, from, from.add({ days: 360 }), series.timeZone ?? "Etc/UTC", { uid: series.uid });
    for (const one of found) if (one.baseEventId === series.id) dates.add(one.recurrenceId!);
  }
  return [...dates].filter((one) => one < date).length;
}

export async function subjectOf(event: CalendarEvent, scope: Scope): Promise<Subject> {
  if (scope === "one" || !event.baseEventId) return { event };
  await requireConnection();
  const [series, date] = [await seriesOf(event), event.recurrenceId!];
  if (scope === "all" || date <= series.start) return { event: series };
  const rule = series.recurrenceRule;
  const recurrenceRule = rule?.count ? { ...rule, count: Math.max(1, rule.count - (await datesBefore(series, date))) } : rule;
  return { before: series, event: { ...series, uid: crypto.randomUUID(), start: date, recurrenceRule, recurrenceOverrides: overrides(series, (one) => one >= date) } };
}

async function patched(event: CalendarEvent, changes: Patch): Promise<Undo> {
  // Undoing restores the stored lists, which include what others have changed while the editor was open.
  const previous = await saveFiles(event.accountId, await rebased(EVENT, event.accountId, event.id, event, inverse(event, changes)));
  await updateRebased(EVENT, event.accountId, event.id, event, changes, TELL);
  return async () => patch(event, await previous());
}

/** What ends a series before one of its dates. */
function ending(series: CalendarEvent, date: string): Patch {
  const { count: _, ...rule } = series.recurrenceRule ?? {};
  const isOften = ["hourly", "minutely", "secondly"].includes(series.recurrenceRule?.frequency ?? "") || "byHour" in rule;
  const until = localText((isOften ? local(date) : local(date).withPlainTime()).subtract({ seconds: 1 }));
  const changes = { recurrenceRule: series.recurrenceRule && { ...rule, until }, recurrenceOverrides: overrides(series, (one) => one < date) };
  return difference({ ...series }, changes);
}

const pattern = (rule?: Rule | null) => rule && { ...rule, until: undefined, count: undefined };

/** Exceptions are known by the date that they replace. They go along with the series, or would be dates of their own. */
export function withExceptions({ event, before }: Subject, changes: Patch): Patch {
  if (!event.recurrenceOverrides || !("start" in changes || "recurrenceRule" in changes)) return changes;
  const after = { ...event, ...changes } as CalendarEvent;
  if (event.recurrenceRule && !after.recurrenceRule) return { ...changes, recurrenceOverrides: null };
  const [from, to] = [local(event.start), local(after.start)];
  const goesAlong = (rule: Rule) => ruleMoved(rule, from.toPlainDate(), to.toPlainDate());
  const keepsDays = from.toPlainDate().equals(to.toPlainDate());
  const isEven = keepsDays || ["daily", "weekly", undefined].includes(event.recurrenceRule?.frequency);
  const isKept = isEven && [event.recurrenceRule, event.recurrenceRule && goesAlong(event.recurrenceRule)].some((rule) => isSame(pattern(rule), pattern(after.recurrenceRule)));
  const until = after.recurrenceRule?.until;
  const entries = Object.entries(event.recurrenceOverrides)
    .map(([date, override]) => {
      const { start, ...rest } = override;
      return [localText(local(date).add(from.until(to))), start === date ? rest : override] as const;
    })
    .filter(([date, override]) => (isKept || (override.excluded && keepsDays)) && !(until && date > until));
  // left alone, the server takes them along, with all that other programs have stored in them
  if (!before && !("recurrenceOverrides" in changes) && entries.length === Object.keys(event.recurrenceOverrides).length) return changes;
  return { ...changes, recurrenceOverrides: orNull(Object.fromEntries(entries)) };
}

async function store({ event, before }: Subject, wanted: Patch): Promise<Undo> {
  const changes = withExceptions({ event, before }, wanted);
  if (!before) return patched(event, changes);
  // Ending the series removes the attachments of its later occurrences, which the new series needs.
  const saved = await saveFiles(before.accountId, { series: before, rest: { ...asked(event), ...changes, sequence: null } });
  const { series, rest } = await saved();
  return split(series, ending(before, event.start), rest);
}

/** By `uid`: what was asked to be made, until an answer has told that it is. */
const tried = new Map<unknown, Patch[]>();

function making(accountId: string, event: Patch) {
  tried.set(event.uid, [...(tried.get(event.uid) ?? []), event]);
  return { accountId, create: { made: asNew(event) }, ...TELL };
}

/** Its id. If a try whose answer was lost has made it, it gets what was changed in the editor since. */
async function made(answer: SetAnswer, event: Patch): Promise<string> {
  const { existingId } = (answer.notCreated?.made ?? {}) as { existingId?: string };
  const id = existingId ?? whole(answer).created!.made.id;
  const since: Patch = Object.assign({}, ...(tried.get(event.uid) ?? []).map((earlier) => difference(earlier, event)));
  if (existingId && Object.keys(since).length > 0) await update(EVENT, answer.accountId, id, since, TELL);
  tried.delete(event.uid);
  return id;
}

/** Ends a series and makes its rest in one request, which can be repeated. Only what the node has refused is mended. */
async function split(series: CalendarEvent, end: Patch, rest: Patch, tries = 3): Promise<Undo> {
  const { accountId } = series;
  const mend = () => patch(series, inverse(series, end));
  const checked = (answer: unknown) => (answer instanceof Problem ? Promise.reject(answer) : Promise.resolve(answer as SetAnswer));
  try {
    // the old series lets go of its rooms before the new one asks for them
    const [first, second] = await settled([[`${EVENT}/set`, { accountId, update: { [series.id]: end }, ...TELL }], [`${EVENT}/set`, making(accountId, rest)]]);
    const [cut, added] = await Promise.allSettled([checked(first).then(whole), checked(second).then((answer) => made(answer, rest))]);
    if (cut.status === "fulfilled" && added.status === "fulfilled") return () => destroy(EVENT, accountId, added.value, TELL).then(mend);
    const errors = [cut, added].flatMap((one) => (one.status === "rejected" ? [one.reason as unknown] : []));
    if (errors.some(isPassing)) throw errors.find(isPassing);
    const isThere = !!(second as SetAnswer).notCreated?.made && "existingId" in (second as SetAnswer).notCreated!.made;
    if (added.status === "fulfilled") await destroy(EVENT, accountId, added.value, TELL);
    else if (cut.status === "fulfilled" && !isThere) await mend();
    throw errors[0];
  } catch (error) {
    if (!isPassing(error) || tries <= 1) throw error;
    await new Promise((resolve) => setTimeout(resolve, 1000));
    return split(series, end, rest, tries - 1);
  }
}

/** For a new series all are asked again; but not those whom an imported event only lists. */
function asked(event: CalendarEvent): CalendarEvent {
  const anew = event.organizerCalendarAddress ? { participationStatus: "needs-action", participationComment: undefined } : { scheduleAgent: "none" };
  const entries = Object.entries(event.participants ?? {}).map(([key, one]) => [key, one.roles?.owner ? one : { ...one, ...(one.scheduleAgent === "client" && { scheduleAgent: undefined }), ...anew }]);
  return { ...event, participants: orNull(Object.fromEntries(entries)) };
}

export async function addEvent(accountId: string, wanted: Patch) {
  const event: Patch = { "@type": "Event", ...wanted };
  const id = await changing(EVENT, async () => made(await call<SetAnswer>(`${EVENT}/set`, making(accountId, event)), event));
  done(hasGuests(event) ? t("Invitations sent.") : t("Event saved."), () => destroy(EVENT, accountId, id, TELL));
}

/** Splitting a series copies it, and rescheduling it can replace its exceptions. Both must include what was changed elsewhere while the editor was open. */
async function storeEdit(subject: Subject, changes: Patch): Promise<Undo> {
  const { event, before } = subject;
  const isRescheduled = !!event.recurrenceRule && !event.baseEventId && ("start" in changes || "recurrenceRule" in changes);
  // An attempt whose response was lost may already have ended the series.
  if (before ? tried.has(event.uid) : !isRescheduled) return store(subject, changes);
  const series = await seriesOf(event);
  const { start, recurrenceRule } = before ?? event;
  const hasSameDates = series.start === start && isSame(series.recurrenceRule, recurrenceRule);
  if (!before) return store(hasSameDates ? { event: { ...event, recurrenceOverrides: series.recurrenceOverrides } } : subject, changes);
  if (!hasSameDates) throw staleSave();
  const recurrenceOverrides = overrides(series, (date) => date >= event.start);
  const rest = { ...series, uid: event.uid, start: event.start, recurrenceRule: event.recurrenceRule, recurrenceOverrides };
  return store({ before: series, event: rest }, rebasedOn(series, event, changes));
}

export async function changeEvent(subject: Subject, changes: Patch) {
  if (Object.keys(changes).length > 0) done(t("Event saved."), await changing(EVENT, () => storeEdit(subject, changes)));
}

/** The same move for a series as for one of its dates, by the clock of the event's own zone. */
function seriesMoved(series: CalendarEvent, date: CalendarEvent, to: Local, duration: string): Patch {
  const start = local(series.start).add(local(date.start).until(to));
  const rule = series.recurrenceRule && ruleMoved(series.recurrenceRule, local(series.start).toPlainDate(), start.toPlainDate());
  if (series.recurrenceRule && !rule) throw new Error(t("This series has a custom recurrence from another client. Move single events, or choose a new recurrence in the editor."));
  return { start: localText(start), recurrenceRule: rule, ...(duration !== date.duration && { duration }) };
}

export async function moveEvent({ event, start, end }: Shown, times: Times, scope: Scope, zone: string) {
  const timing = timingOf(times, zone, event.timeZone ?? null);
  const own = { start: timing.start, duration: timing.duration! };
  const action = async () => {
    const subject = await subjectOf(event, scope);
    if (subject.event === event && !event.recurrenceRule) return store(subject, difference({ ...event }, own));
    // a date that is an exception already goes where it was dropped, too
    const exception = subject.event.recurrenceOverrides?.[event.recurrenceId!];
    const changes = difference({ ...subject.event }, seriesMoved(subject.event, event, local(own.start), own.duration));
    if (!exception?.start && !exception?.duration) return store(subject, changes);
    const recurrenceOverrides = { ...subject.event.recurrenceOverrides, [event.recurrenceId!]: { ...exception, ...own } };
    const undo = await store({ ...subject, event: { ...subject.event, recurrenceOverrides } }, { recurrenceOverrides, ...changes });
    return subject.before ? undo : () => patch(subject.event, inverse(subject.event, { recurrenceOverrides, ...changes }));
  };
  const shown = (list: CalendarEvent[]) => list.map((one) => (one.id === event.id && one.accountId === event.accountId ? { ...one, ...own } : one));
  if (!times.start.equals(start) || !times.end.equals(end)) done(t("Event moved."), await changing(EVENT, action, shown));
}

export async function removeEvent(event: CalendarEvent, scope: Scope) {
  const { accountId } = event;
  const action = async (): Promise<Undo> => {
    const { event: subject, before } = await subjectOf(event, scope);
    if (before) return patched(before, ending(before, subject.start));
    const series = await seriesOf(subject);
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
  const id = scope === "one" ? event.id : (event.baseEventId ?? event.id);
  const isFirstResponse = (event.participants?.[guest]?.participationStatus ?? "needs-action") === "needs-action";
  const alerts = isFirstResponse && status !== "declined" && !event.alerts && (await defaultAlertsOf(event));
  const response = { [`participants/${guest}/participationStatus`]: status, [`participants/${guest}/participationComment`]: note.trim() || null };
  await changing(EVENT, () => updateRebased(EVENT, event.accountId, id, event, { ...response, ...(alerts && { alerts }) }, TELL));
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
