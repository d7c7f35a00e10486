// The arithmetic of working hours. They are kept in the zone of their owner and shown in the reader's.
import type { Span } from "./layout";
import {
  at,
  type Day,
  instantOf,
  knownZone,
  localOf,
  minuteOf,
  MINUTES_A_DAY,
  partOn,
} from "./time";

/** The names of the days, from Monday. */
export const WEEKDAYS = ["mo", "tu", "we", "th", "fr", "sa", "su"];

/** `start` and `end` are minutes since midnight. */
export interface WorkingPeriod {
  days: string[];
  start: number;
  end: number;
}

export interface WorkingHours {
  timeZone: string;
  periods: WorkingPeriod[];
}

/** The hours that a new setting starts with, and that are assumed for a person who has none. */
export function defaultHours(timeZone: string): WorkingHours {
  return { timeZone, periods: [{ days: WEEKDAYS.slice(0, 5), start: 8 * 60, end: 18 * 60 }] };
}

/** Returns the instants of `count` days from `first` in a zone. */
export function spanOfDays(first: Day, count: number, zone: string): Span {
  return { from: instantOf(first, zone), to: instantOf(first.add({ days: count }), zone) };
}

/** Returns the parts of `range` that none of `spans` covers, in order. */
function gaps(spans: Span[], range: Span): Span[] {
  const found: Span[] = [];
  let from = range.from;
  for (const span of [...spans].sort((a, b) => a.from - b.from)) {
    found.push({ from, to: Math.min(span.from, range.to) });
    from = Math.max(from, span.to);
  }
  return [...found, { from, to: range.to }].filter((gap) => gap.from < gap.to);
}

/** Returns the instants of `range` that are outside the working hours. */
export function timeOff(hours: WorkingHours, range: Span): Span[] {
  const zone = knownZone(hours.timeZone);
  if (!zone) return [];
  const working: Span[] = [];
  let day = localOf(range.from, zone).toPlainDate();
  for (; instantOf(day, zone) < range.to; day = day.add({ days: 1 })) {
    for (const { days, start, end } of hours.periods) {
      if (!days.includes(WEEKDAYS[day.dayOfWeek - 1])) continue;
      working.push({ from: instantOf(at(day, start), zone), to: instantOf(at(day, end), zone) });
    }
  }
  return gaps(working, range);
}

/** Returns the minutes of a day in the reader's zone that are outside the working hours. */
export function minutesOff(hours: WorkingHours, day: Day, zone: string): Span[] {
  return timeOff(hours, spanOfDays(day, 1, zone)).flatMap(
    ({ from, to }) =>
      partOn({ start: localOf(from, zone), end: localOf(to, zone), allDay: false }, day) ?? [],
  );
}

/** Returns the earliest minute of the reader's day at which work starts in the week from `first`. */
export function earliestStart(hours: WorkingHours, first: Day, zone: string): number | undefined {
  // With an eighth day, a start at the first midnight is found a week later.
  const range = spanOfDays(first, 8, zone);
  const starts = timeOff(hours, range).filter(({ to }) => to < range.to);
  if (starts.length === 0) return undefined;
  return Math.min(...starts.map(({ to }) => minuteOf(localOf(to, zone))));
}

export interface Attendee {
  hours?: WorkingHours;
  /** Whether this is a user of this server, and not a room or an external guest. */
  isColleague: boolean;
}

/** Returns the instants of `range` at which all attendees work. */
export function commonTime(attendees: Attendee[], range: Span, zone: string): Span[] {
  const assumed = defaultHours(zone);
  const known = attendees.flatMap(
    ({ hours, isColleague }) => hours ?? (isColleague ? assumed : []),
  );
  const distinct = new Set(known.length > 0 ? known : [assumed]);
  return gaps(
    [...distinct].flatMap((hours) => timeOff(hours, range)),
    range,
  );
}

/** Returns the account whose hours the grid shows: another one if only its calendars are visible. */
export function shownOwner(
  calendars: { accountId: string; isVisible?: boolean }[],
  own: string,
): string {
  const visible = calendars.filter(({ isVisible }) => isVisible !== false);
  const owners = new Set(visible.map(({ accountId }) => accountId));
  return owners.size === 1 ? visible[0].accountId : own;
}

/** Sets the start of a period. If that is not before its end, the period keeps its length. */
export function withStart(period: WorkingPeriod, start: number): WorkingPeriod {
  const moved = Math.min(start + period.end - period.start, MINUTES_A_DAY);
  return { ...period, start, end: start < period.end ? period.end : moved };
}

/** Adds or removes a day. A period keeps its last day. */
export function withDayToggled(period: WorkingPeriod, day: string): WorkingPeriod {
  const days = WEEKDAYS.filter((one) => period.days.includes(one) !== (one === day));
  return days.length > 0 ? { ...period, days } : period;
}
