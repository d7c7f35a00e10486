// Arithmetic of dates. Nothing here knows the browser's zone: each function is told which one is meant.
import { Temporal } from "temporal-polyfill";

export type Day = Temporal.PlainDate;
export type Local = Temporal.PlainDateTime;
export type View = "day" | "workweek" | "week" | "month" | "list";

export const MINUTES_A_DAY = 24 * 60;
const DAYS_OF_LIST = 31;

export const today = (zone: string): Day => Temporal.Now.plainDateISO(zone);
export const daysBetween = (from: Day, to: Day) => from.until(to).days;
export const isBefore = (a: Local | Day, b: Local | Day) => Temporal.PlainDateTime.compare(a, b) < 0;
export const minuteOf = (time: Local) => time.hour * 60 + time.minute;
export const at = (day: Day, minute: number): Local => day.toPlainDateTime().add({ minutes: minute });
export const localText = (time: Local) => time.toString({ smallestUnit: "second" });
export const instantOf = (time: Local | Day, zone: string) => time.toZonedDateTime(zone).epochMilliseconds;
export const utcText = (instant: number) => new Date(instant).toISOString().replace(/\.\d+Z$/, "Z");
export const localOf = (instant: number, zone: string): Local => Temporal.Instant.fromEpochMilliseconds(instant).toZonedDateTimeISO(zone).toPlainDateTime();
export const hoursOf = (day: Day, zone: string) => day.toZonedDateTime(zone).hoursInDay;

export function parseDay(text: unknown): Day | undefined {
  try {
    return typeof text === "string" && /^\d{4}-\d\d-\d\d$/.test(text) ? Temporal.PlainDate.from(text) : undefined;
  } catch {
    return undefined;
  }
}

/** A zone that this browser cannot reckon with is as good as none. */
export function knownZone(zone: string | null | undefined): string | undefined {
  try {
    return zone ? (Temporal.Now.zonedDateTimeISO(zone), zone) : undefined;
  } catch {
    return undefined;
  }
}

/** `firstDay`: 1 is Monday, 7 Sunday. */
export const startOfWeek = (day: Day, firstDay: number) => day.subtract({ days: (day.dayOfWeek - firstDay + 7) % 7 });

const daysFrom = (first: Day, length: number) => Array.from({ length }, (_, days) => first.add({ days }));

export function daysOf(view: View, day: Day, firstDay: number): Day[] {
  if (view === "day") return [day];
  if (view === "week") return daysFrom(startOfWeek(day, firstDay), 7);
  if (view === "workweek") return daysOf("week", day, firstDay).filter(({ dayOfWeek }) => dayOfWeek <= 5);
  if (view === "list") return daysFrom(day, DAYS_OF_LIST);
  const first = startOfWeek(day.with({ day: 1 }), firstDay);
  return daysFrom(first, Math.ceil((daysBetween(first, day.with({ day: day.daysInMonth })) + 1) / 7) * 7);
}

export function step(view: View, day: Day, by: number): Day {
  return view === "month" ? day.add({ months: by }) : day.add({ days: by * { day: 1, workweek: 7, week: 7, list: DAYS_OF_LIST }[view] });
}

/** When an event is, as it is stored. Without `timeZone` it is at the same time on the clock everywhere. */
export interface Timing {
  start: string;
  duration?: string | null;
  timeZone?: string | null;
  showWithoutTime?: boolean | null;
}

/** When an event is, on the clock of one zone. The end of whole days is the midnight behind the last. */
export interface Times {
  start: Local;
  end: Local;
  allDay: boolean;
}

/** Days of a duration are those of the calendar, hours are 60 minutes: both in the event's own zone. */
export function timesIn(event: Timing, zone: string): Times & { from: number; to: number } {
  const [start, duration] = [Temporal.PlainDateTime.from(event.start), Temporal.Duration.from(event.duration ?? "PT0S")];
  if (event.showWithoutTime) {
    const [first, end] = [start.withPlainTime(), start.add(duration)];
    const behind = minuteOf(end) > 0 || !isBefore(first, end) ? end.withPlainTime().add({ days: 1 }) : end;
    return { start: first, end: behind, allDay: true, from: instantOf(first, zone), to: instantOf(behind, zone) };
  }
  const begins = start.toZonedDateTime(knownZone(event.timeZone) ?? zone);
  const ends = begins.add(duration);
  const shown = (time: Temporal.ZonedDateTime) => time.withTimeZone(zone).toPlainDateTime();
  return { start: shown(begins), end: shown(ends), allDay: false, from: begins.epochMilliseconds, to: ends.epochMilliseconds };
}

/** The other way: what to store for `times` on the clock of `zone`, for an event whose own zone is `own`. */
export function timingOf(times: Times, zone: string, own: string | null): Required<Timing> {
  if (times.allDay) {
    const days = Math.max(1, daysBetween(times.start.toPlainDate(), times.end.toPlainDate()));
    return { start: localText(times.start.withPlainTime()), duration: `P${days}D`, timeZone: null, showWithoutTime: true };
  }
  const [begins, ends] = [times.start.toZonedDateTime(zone), times.end.toZonedDateTime(zone)];
  const seconds = Math.max(0, Math.round((ends.epochMilliseconds - begins.epochMilliseconds) / 1000));
  const duration = Temporal.Duration.from({ seconds }).round({ largestUnit: "hour" }).toString();
  const known = knownZone(own);
  return { start: localText((known ? begins.withTimeZone(known) : begins).toPlainDateTime()), duration, timeZone: own, showWithoutTime: false };
}

/** The last day that it touches: what ends at midnight is not on the next day. */
export function lastDay({ start, end }: Times): Day {
  return isBefore(start, end) ? end.subtract({ seconds: 1 }).toPlainDate() : start.toPlainDate();
}

/** Whether it is drawn as a bar over days and not into the hours. */
export const isBar = (times: Times) => times.allDay || !isBefore(times.end, times.start.add({ days: 1 }));

/** The minutes of `day` that it takes, by the clock. */
export function partOn(times: Times, day: Day): { from: number; to: number } | undefined {
  const [first, last] = [times.start.toPlainDate(), lastDay(times)];
  if (isBefore(day, first) || isBefore(last, day)) return undefined;
  const from = day.equals(first) ? minuteOf(times.start) : 0;
  // when the clock is put back, an event may end "before" it begins
  return { from, to: day.equals(times.end.toPlainDate()) ? Math.max(from, minuteOf(times.end)) : MINUTES_A_DAY };
}

/** The days of a row from `first` on that it takes. */
export function partOf(times: Times, first: Day, days: number): { from: number; to: number } | undefined {
  const from = Math.max(0, daysBetween(first, times.start.toPlainDate()));
  const to = Math.min(days, daysBetween(first, lastDay(times)) + 1);
  return from < to ? { from, to } : undefined;
}

export function moved(times: Times, days: number, minutes: number): Times {
  const by = (time: Local) => time.add({ days }).add({ minutes });
  return { start: by(times.start), end: by(times.end), allDay: times.allDay };
}

/** With another end, but never shorter than `least` minutes. */
export function stretched(times: Times, days: number, minutes: number, least: number): Times {
  const [end, earliest] = [moved(times, days, minutes).end, times.start.add({ minutes: times.allDay ? MINUTES_A_DAY : least })];
  return { start: times.start, end: isBefore(end, earliest) ? earliest : end, allDay: times.allDay };
}
