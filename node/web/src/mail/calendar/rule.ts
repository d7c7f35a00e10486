// Rules of series: those that the editor can make, and words for them. The server works out the dates.
import { Temporal } from "temporal-polyfill";

import { locale, plural, t } from "../../shared/language";
import { dayText, weekdayName } from "./words";
import type { Day } from "./time";

export interface Rule {
  "@type"?: "RecurrenceRule";
  frequency: string;
  interval?: number;
  byDay?: { "@type"?: "NDay"; day: string; nthOfPeriod?: number }[];
  byMonthDay?: number[];
  byMonth?: string[];
  bySetPosition?: number[];
  firstDayOfWeek?: string;
  until?: string;
  count?: number;
}

export const WEEKDAYS = ["mo", "tu", "we", "th", "fr", "sa", "su"];
const FREQUENCIES = ["daily", "weekly", "monthly", "yearly"] as const;
const UNDERSTOOD = ["@type", "frequency", "interval", "byDay", "byMonthDay", "byMonth", "bySetPosition", "firstDayOfWeek", "until", "count"];

/** A rule as the editor has it. Which date or weekday of a month is meant follows from the first date. */
export interface Repeat {
  frequency: (typeof FREQUENCIES)[number];
  interval: number;
  /** Of weeks: 1 is Monday. */
  weekdays: number[];
  /** Of months. */
  by: "date" | "weekday" | "last weekday" | "last day";
  firstDayOfWeek?: string;
  until?: string;
  count?: number;
}

const nthOf = (day: Day) => Math.ceil(day.day / 7);

/** The ways in which `day` can be named within its month. */
export function waysOf(day: Day): Repeat["by"][] {
  const ways: Repeat["by"][] = ["date"];
  if (nthOf(day) <= 4) ways.push("weekday");
  if (day.day + 7 > day.daysInMonth) ways.push("last weekday");
  if (day.day === day.daysInMonth) ways.push("last day");
  return ways;
}

/** Nothing if the editor could not make this rule again: it is then left as it is. */
export function repeatOf(rule: Rule, first: Day): Repeat | undefined {
  const frequency = FREQUENCIES.find((one) => one === rule.frequency);
  const isUsual = ([key, value]: [string, unknown]) => value == null || UNDERSTOOD.includes(key) || value === "gregorian" || value === "omit";
  if (!frequency || !Object.entries(rule).every(isUsual)) return undefined;
  const [days, dates, months, places] = [rule.byDay ?? [], rule.byMonthDay ?? [], rule.byMonth ?? [], rule.bySetPosition ?? []];
  const repeat: Repeat = {
    frequency, interval: rule.interval ?? 1, weekdays: [first.dayOfWeek], by: "date",
    firstDayOfWeek: rule.firstDayOfWeek, until: rule.until?.slice(0, 10), count: rule.count,
  };
  if (days.length + dates.length + months.length + places.length === 0) return repeat;
  // A late date stands for the last day of a month that lacks it.
  const late = Array.from({ length: Math.max(0, first.day - 27) }, (_, index) => 28 + index);
  const isLate = late.length > 1 && days.length === 0 && dates.join() === late.join() && places.join() === "-1";
  const isLeapDay = first.month === 2 && first.day === 29 && days.length + places.length === 0 && dates.join() === "-1";
  if (frequency === "monthly" && isLate && months.length === 0) return repeat;
  if (frequency === "yearly" && (isLate || isLeapDay) && months.join() === String(first.month)) return repeat;
  if (frequency === "yearly") {
    return days.length + places.length === 0 && months.join() === String(first.month) && [String(first.day), ""].includes(dates.join()) ? repeat : undefined;
  }
  if (months.length > 0) return undefined;
  if (frequency !== "monthly") {
    const isWeekly = (frequency === "weekly" || repeat.interval === 1) && dates.length + places.length === 0 && days.every((day) => !day.nthOfPeriod);
    return isWeekly ? { ...repeat, frequency: "weekly", weekdays: days.map(({ day }) => WEEKDAYS.indexOf(day) + 1) } : undefined;
  }
  let by: Repeat["by"] | undefined;
  if (dates.length === 1 && days.length + places.length === 0) by = dates[0] === first.day ? "date" : dates[0] === -1 ? "last day" : undefined;
  if (days.length === 1 && dates.length === 0 && days[0].day === WEEKDAYS[first.dayOfWeek - 1] && places.length === (days[0].nthOfPeriod ? 0 : 1)) {
    const nth = days[0].nthOfPeriod ?? places[0];
    by = nth === nthOf(first) ? "weekday" : nth === -1 ? "last weekday" : undefined;
  }
  return by && waysOf(first).includes(by) ? { ...repeat, by } : undefined;
}

export function wayOf(repeat: Repeat, first: Day): Repeat["by"] {
  const ways = waysOf(first);
  if (ways.includes(repeat.by)) return repeat.by;
  return repeat.by === "last day" ? "date" : ways[1];
}

export function ruleOf(repeat: Repeat, first: Day): Rule {
  const rule: Rule = { "@type": "RecurrenceRule", frequency: repeat.frequency };
  const day = (weekday: number, nthOfPeriod?: number) => ({ "@type": "NDay" as const, day: WEEKDAYS[weekday - 1], ...(nthOfPeriod && { nthOfPeriod }) });
  if (repeat.interval > 1) rule.interval = repeat.interval;
  if (repeat.firstDayOfWeek) rule.firstDayOfWeek = repeat.firstDayOfWeek;
  if (repeat.frequency === "weekly") rule.byDay = [...repeat.weekdays].sort().map((weekday) => day(weekday));
  const way = repeat.frequency === "monthly" ? wayOf(repeat, first) : "date";
  if (way === "last day") rule.byMonthDay = [-1];
  else if (way !== "date") rule.byDay = [day(first.dayOfWeek, way === "weekday" ? nthOf(first) : -1)];
  if (repeat.count) rule.count = repeat.count;
  else if (repeat.until) rule.until = `${repeat.until}T23:59:59`;
  return rule;
}

/** Weekdays go along when all dates of a series move by `days`. */
export const weekdaysMoved = (weekdays: number[], days: number) => weekdays.map((weekday) => ((((weekday - 1 + days) % 7) + 7) % 7) + 1);

export function wayWords(by: Repeat["by"], first: Day): string {
  const weekday = weekdayName(first.dayOfWeek, "long");
  if (by === "date") return t("on day {day}", { day: first.day });
  if (by === "last day") return t("on the last day");
  if (by === "last weekday") return t("on the last {weekday}", { weekday });
  return [
    t("on the first {weekday}", { weekday }), t("on the second {weekday}", { weekday }),
    t("on the third {weekday}", { weekday }), t("on the fourth {weekday}", { weekday }),
  ][nthOf(first) - 1];
}

function patternWords(repeat: Repeat, first: Day): string {
  const n = repeat.interval;
  switch (repeat.frequency) {
    case "daily":
      return n === 1 ? t("Daily") : plural(n, "Every {n} day", "Every {n} days");
    case "weekly": {
      const days = new Intl.ListFormat(locale).format([...repeat.weekdays].sort().map((weekday) => weekdayName(weekday, "long")));
      return n === 1 ? t("Weekly on {days}", { days }) : plural(n, "Every {n} week on {days}", "Every {n} weeks on {days}", { days });
    }
    case "monthly": {
      const way = wayWords(wayOf(repeat, first), first);
      return n === 1 ? t("Monthly {way}", { way }) : plural(n, "Every {n} month {way}", "Every {n} months {way}", { way });
    }
    case "yearly": {
      const date = dayText(first, { day: "numeric", month: "long" });
      return n === 1 ? t("Yearly on {date}", { date }) : plural(n, "Every {n} year on {date}", "Every {n} years on {date}", { date });
    }
  }
}

export function ruleWords(rule: Rule, first: Day): string {
  const repeat = repeatOf(rule, first);
  const pattern = repeat ? patternWords(repeat, first) : t("Custom recurrence");
  if (rule.count) return `${pattern}, ${plural(rule.count, "{n} time", "{n} times")}`;
  if (!rule.until) return pattern;
  return `${pattern}, ${t("until {date}", { date: dayText(Temporal.PlainDate.from(rule.until.slice(0, 10)), { dateStyle: "medium" }) })}`;
}
