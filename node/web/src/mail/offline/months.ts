// Events are stored by month, with a margin. A month is written as `2027-01`.
import { Temporal } from "temporal-polyfill";

import { type Day, daysBetween, instantOf, timesIn, type Timing } from "../calendar/time";

/** A month view shows up to this many days of the adjacent months. */
const ADJACENT_DAYS = 6;
/** The further day covers every time zone, which can change while the user is offline. */
const MARGIN_DAYS = ADJACENT_DAYS + 1;
const MAX_VIEWED_MONTHS = 12;

const monthOf = (day: Day): string => day.toPlainYearMonth().toString();

/** Returns the days in UTC that are stored for a month. `end` is not included. */
export function rangeOf(month: string): { first: Day; end: Day } {
  const start = Temporal.PlainDate.from(`${month}-01`);
  return {
    first: start.subtract({ days: MARGIN_DAYS }),
    end: start.add({ months: 1, days: MARGIN_DAYS }),
  };
}

/** Returns the fewest months that cover the days of a view. */
export function monthsCovering(first: Day, last: Day): string[] {
  const inset = { days: Math.min(ADJACENT_DAYS, Math.floor(daysBetween(first, last) / 2)) };
  return [...new Set([monthOf(first.add(inset)), monthOf(last.subtract(inset))])];
}

/** The current month is first, because it is the most important one to store. */
export const monthsAround = (today: Day): string[] =>
  [0, 1, -1].map((months) => monthOf(today.add({ months })));

/** Adds newly viewed months to a list whose most recent entry is first. */
export const withViewed = (months: string[], viewed: string[]): string[] =>
  [...new Set([...viewed, ...months])].slice(0, MAX_VIEWED_MONTHS);

/** Returns the events that touch the days from `first` to `last` in `zone`. */
export function eventsBetween<T extends Timing>(
  events: T[],
  first: Day,
  last: Day,
  zone: string,
): T[] {
  const start = instantOf(first, zone);
  const end = instantOf(last.add({ days: 1 }), zone);
  return events.filter((event) => {
    try {
      const { from, to } = timesIn(event, zone);
      return from < end && Math.max(to, from + 1) > start;
    } catch {
      // The calendar does not display an event with invalid times either.
      return false;
    }
  });
}
