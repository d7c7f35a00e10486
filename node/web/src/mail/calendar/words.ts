// Dates and times in words. They are on some clock already, so they are written as if that were UTC.
import { Temporal } from "temporal-polyfill";

import { locale, plural, t } from "../../shared/language";
import { type Day, isBefore, lastDay, type Local, type Times } from "./time";

type Options = Intl.DateTimeFormatOptions;

const formats = new Map<string, Intl.DateTimeFormat>();

function formatOf(options: Options) {
  const key = JSON.stringify(options);
  if (!formats.has(key)) formats.set(key, new Intl.DateTimeFormat(locale, { ...options, timeZone: "UTC" }));
  return formats.get(key)!;
}

const stamp = (time: Day | Local) => Date.UTC(time.year, time.month - 1, time.day, "hour" in time ? time.hour : 0, "minute" in time ? time.minute : 0);

export const WHOLE_DATE: Options = { weekday: "long", day: "numeric", month: "long", year: "numeric" };
export const REMINDER_OFFSETS = ["PT0S", "-PT5M", "-PT10M", "-PT15M", "-PT30M", "-PT1H", "-PT2H", "-P1D", "-P2D", "-P7D"];
const TIME: Options = { timeStyle: "short" };

export const dayText = (day: Day | Local, options = WHOLE_DATE) => formatOf(options).format(stamp(day));
export const daysText = (first: Day | Local, last: Day | Local, options: Options) => formatOf(options).formatRange(stamp(first), stamp(last));
export const timeText = (time: Local) => dayText(time, TIME);
export const hourText = (hour: number) => formatOf(formatOf({ hour: "numeric" }).resolvedOptions().hour12 ? { hour: "numeric" } : TIME).format(hour * 3_600_000);
/** The year 2024 began on a Monday. */
export const weekdayName = (weekday: number, length: "long" | "short" | "narrow") => formatOf({ weekday: length }).format(Date.UTC(2024, 0, weekday));

export function hoursText({ start, end }: Times): string {
  const isPlain = start.toPlainDate().equals(end.toPlainDate()) && !isBefore(end, start);
  return isPlain ? daysText(start, end, TIME) : `${timeText(start)} – ${timeText(end)}`;
}

export function whenText(times: Times): string {
  const [first, last] = [times.start.toPlainDate(), lastDay(times)];
  if (times.allDay) return daysText(first, last, WHOLE_DATE);
  if (first.equals(last)) return `${dayText(first)}, ${hoursText(times)}`;
  return daysText(times.start, times.end, { ...WHOLE_DATE, weekday: "short", month: "short", hour: "numeric", minute: "2-digit" });
}

/** `offset` is a duration from the beginning, such as `-PT15M`. */
export function reminderText(offset: string): string {
  const minutes = Math.round(Temporal.Duration.from(offset).total("minute"));
  const n = Math.abs(minutes);
  if (n === 0) return t("At the start");
  const length = n % 1440 === 0 ? plural(n / 1440, "{n} day", "{n} days") : n % 60 === 0 ? plural(n / 60, "{n} hour", "{n} hours") : plural(n, "{n} minute", "{n} minutes");
  return minutes < 0 ? t("{length} before", { length }) : t("{length} after the start", { length });
}
