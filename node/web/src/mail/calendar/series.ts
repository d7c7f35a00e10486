// Changes to several dates of a series. The server works out the rule, its end and the exceptions.
import { Temporal } from "temporal-polyfill";

import { Problem } from "../../shared/api/client";
import { t } from "../../shared/language";
import { destroy, getOne, inverse, isSame, type Patch, update } from "../groupware/records";
import { call, isPassing, set } from "../jmap/client";
import { type CalendarEvent, EVENT } from "./events";
import { repeatOf } from "./rule";
import { saveFiles } from "./saved-files";
import { localText } from "./time";

type Undo = () => Promise<unknown>;
type Dates = Pick<CalendarEvent, "start" | "recurrenceRule" | "recurrenceOverrides">;
type SeriesScope = "following" | "all";

/** Identifies a split across attempts. `series` is the version from before the first one. */
interface Split {
  token: string;
  series: CalendarEvent;
}

const SCHEDULING = { sendSchedulingMessages: true };
export const ALL_DATES = { ...SCHEDULING, scope: "all" };
const DATES = { start: null, recurrenceRule: null, recurrenceOverrides: null };
const SPLIT_ATTEMPTS = 3;

const storedSeries = ({ accountId, baseEventId }: CalendarEvent): Promise<CalendarEvent> =>
  getOne<CalendarEvent>(EVENT, accountId, baseEventId!);

/** Returns the dates of a series from one of its occurrences on. */
export async function restOf({ accountId, id }: CalendarEvent): Promise<Dates> {
  const rest = await call<Dates>(`${EVENT}/getFollowing`, { accountId, id });
  const { start, recurrenceRule, recurrenceOverrides } = rest;
  return { start, recurrenceRule, recurrenceOverrides };
}

/** Returns the new start of an occurrence whose series moves from one start to another. */
export function startOfOccurrence(occurrence: CalendarEvent, from: string, to: string): string {
  const offset = Temporal.PlainDateTime.from(from).until(to);
  return localText(Temporal.PlainDateTime.from(occurrence.recurrenceId!).add(offset));
}

async function repeated<T>(attempts: number, request: () => Promise<T>): Promise<T> {
  try {
    return await request();
  } catch (error) {
    if (!isPassing(error) || attempts <= 1) throw error;
    await new Promise((resolve) => setTimeout(resolve, 1000));
    return repeated(attempts - 1, request);
  }
}

/** Applies changes to an occurrence and the dates in `scope`. A `start` is that of the occurrence. */
export async function editSeries(
  occurrence: CalendarEvent,
  scope: SeriesScope,
  changes: Patch,
  split?: Split,
): Promise<Undo> {
  const { accountId, id } = occurrence;
  const stored = await storedSeries(occurrence);
  // An attempt whose response was lost may already have ended the series.
  const isEnded = split && !isSame(stored.recurrenceRule, split.series.recurrenceRule);
  const series = isEnded ? split.series : stored;
  const isSplit = scope === "following" && occurrence.recurrenceId! > series.start;
  const previous = await saveFiles(
    accountId,
    inverse(series, isSplit ? DATES : { ...changes, ...DATES }),
  );
  const splitToken = split?.token ?? crypto.randomUUID();
  const request = { accountId, update: { [id]: changes }, ...SCHEDULING, scope, splitToken };
  const { updated } = await repeated(isSplit ? SPLIT_ATTEMPTS : 1, () =>
    set<CalendarEvent>(EVENT, request),
  );
  const later = updated?.[id]?.baseEventId;
  return async () => {
    if (later) await destroy(EVENT, accountId, later, SCHEDULING);
    return update(EVENT, accountId, series.id, await previous(), SCHEDULING);
  };
}

export async function moveSeries(
  occurrence: CalendarEvent,
  scope: SeriesScope,
  changes: Patch,
): Promise<Undo> {
  try {
    return await editSeries(occurrence, scope, changes);
  } catch (error) {
    if (!(error instanceof Problem) || error.code !== "invalidProperties") throw error;
    const { recurrenceRule, start } = await storedSeries(occurrence);
    if (!recurrenceRule || repeatOf(recurrenceRule, Temporal.PlainDate.from(start))) throw error;
    throw new Error(
      t(
        "This series has a custom recurrence from another client. Move single events, or choose a new recurrence in the editor.",
      ),
      { cause: error },
    );
  }
}

/** Removes an occurrence and those after it. */
export async function endSeries(series: CalendarEvent, occurrence: CalendarEvent): Promise<Undo> {
  const { accountId } = series;
  const previous = await saveFiles(accountId, inverse(series, DATES));
  await destroy(EVENT, accountId, occurrence.id, { ...SCHEDULING, scope: "following" });
  return async () => update(EVENT, accountId, series.id, await previous(), SCHEDULING);
}
