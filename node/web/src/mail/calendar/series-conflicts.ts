// Finds the dates of a series on which guests and rooms are busy, for a year ahead.
import { useQueries, useQuery } from "@tanstack/react-query";

import { FRESH, type Patch } from "../groupware/records";
import { call, ownAccount } from "../jmap/client";
import { addressOf, type CalendarEvent, EVENT, type Participant } from "./events";
import type { Span } from "./layout";
import { type Day, localOf } from "./time";

/** The longest period for which the server reports busy times, with a margin for clock changes. */
const DAYS = 365;
const TIMING = ["start", "duration", "timeZone", "showWithoutTime", "recurrenceRule"];

interface Question {
  /** The series as it would be saved, or `undefined` for a single event. */
  series?: Patch;
  stored?: CalendarEvent;
  zone: string;
  people: Participant[];
  /** Whether the stored event is among a person's busy times. */
  hasEvent: (one: Participant) => boolean;
  busyTimes: (
    email: string,
    day: Day,
    zone: string,
    signal: AbortSignal,
    days: number,
  ) => Promise<{ busy: Span[] } | null>;
}

interface Conflicts {
  conflicts: { one: Participant; dates: number[] }[];
  isPending: boolean;
  /** False if some dates or busy times could not be read. */
  isComplete: boolean;
}

const pick = (record: object, names: string[]): Patch =>
  Object.fromEntries(Object.entries(record).filter(([name]) => names.includes(name)));

function timingOf(event: object, overrides?: CalendarEvent["recurrenceOverrides"]): Patch {
  const exceptions = Object.entries(overrides ?? {}).map(([date, override]) => [
    date,
    pick(override, [...TIMING, "excluded"]),
  ]);
  return { ...pick(event, TIMING), recurrenceOverrides: Object.fromEntries(exceptions) };
}

function useDates(event: Patch | undefined, timeZone: string) {
  return useQuery({
    queryKey: ["series dates", event, timeZone],
    enabled: !!event,
    retry: false,
    queryFn: async ({ signal }): Promise<Span[]> => {
      const { list } = await call<{ list: { utcStart: string; utcEnd: string }[] }>(
        `${EVENT}/expand`,
        { accountId: ownAccount(), event, timeZone },
        { signal },
      );
      return list.map((one) => ({ from: Date.parse(one.utcStart), to: Date.parse(one.utcEnd) }));
    },
  });
}

const overlaps = (a: Span, b: Span): boolean => a.from < b.to && a.to > b.from;

/** Returns the starts of the dates that meet a busy time outside the event's `own` dates. */
function takenDates(dates: Span[], busy: Span[], own: Span[]): number[] {
  const isTaken = (date: Span): boolean =>
    busy.some((span) => {
      if (!overlaps(span, date)) return false;
      const [from, to] = [Math.max(span.from, date.from), Math.min(span.to, date.to)];
      return !own.some((mine) => mine.from <= from && mine.to >= to);
    });
  return dates.filter(isTaken).map(({ from }) => from);
}

export function useSeriesConflicts(question: Question): Conflicts {
  const { series, stored, zone, people, hasEvent, busyTimes } = question;
  const overrides = stored?.recurrenceOverrides;
  const keepsExceptions = !!series?.recurrenceRule && series.start === stored?.start;
  const dates = useDates(series && timingOf(series, keepsExceptions ? overrides : null), zone);
  const own = useDates(series && stored && timingOf(stored, overrides), zone);
  const first = dates.data?.[0];
  const day = first && localOf(first.from, zone).toPlainDate();
  const answers = useQueries({
    queries: people.map(({ calendarAddress }) => ({
      queryKey: [EVENT, "busy year", addressOf(calendarAddress), day?.toString(), zone],
      queryFn: ({ signal }: { signal: AbortSignal }) =>
        busyTimes(addressOf(calendarAddress), day!, zone, signal, DAYS),
      enabled: !!day,
      ...FRESH,
    })),
  });
  const all = [dates, own, ...answers];
  const isPending = all.some((query) => query.isLoading);
  const conflicts = people.map((one, index) => {
    const busy = isPending || own.isError ? [] : (answers[index].data?.busy ?? []);
    const mine = hasEvent(one) ? (own.data ?? []) : [];
    return { one, dates: takenDates(dates.data ?? [], busy, mine) };
  });
  return {
    conflicts: conflicts.filter((one) => one.dates.length > 0),
    isPending,
    isComplete: !all.some((query) => query.isError),
  };
}
