// A task that is due on the 29th, 30th or 31st falls on the last day of a month that lacks that date.
import type { Rule } from "../calendar/rule";
import type { Day } from "../calendar/time";

const SHORTEST_MONTH = 28;
const LONGEST_MONTH = 31;
const KNOWN_PARTS = [
  "@type",
  "frequency",
  "interval",
  "byMonthDay",
  "byMonth",
  "bySetPosition",
  "firstDayOfWeek",
  "until",
  "count",
];

const daysUpTo = (date: number): number[] =>
  Array.from({ length: date - SHORTEST_MONTH + 1 }, (_, index) => SHORTEST_MONTH + index);

/** Returns the date within the month that a rule means, if some months lack it. */
function lateDateOf(rule: Rule, current: Day): number | undefined {
  const months = (rule.byMonth ?? []).join();
  const isByDate =
    rule.frequency === "monthly"
      ? !months
      : rule.frequency === "yearly" &&
        (months ? months === String(current.month) : !rule.byMonthDay);
  if (
    !isByDate ||
    Object.entries(rule).some(([part, value]) => value != null && !KNOWN_PARTS.includes(part))
  )
    return undefined;
  const dates = rule.byMonthDay ?? [current.day];
  const date = Math.max(...dates);
  const isOneDate = rule.bySetPosition
    ? rule.bySetPosition.join() === "-1" && dates.join() === daysUpTo(date).join()
    : dates.length === 1;
  const isCurrent = current.day === Math.min(date, current.daysInMonth);
  return date > SHORTEST_MONTH && isOneDate && isCurrent ? date : undefined;
}

/**
 * Returns the next occurrence and the rule from then on, or `undefined` for other kinds of rules.
 * The start of the task moves, so from a short month on the rule itself must name the date.
 */
export function nextLateDate(rule: Rule, current: Day): { next: Day; rule: Rule } | undefined {
  const date = lateDateOf(rule, current);
  if (!date) return undefined;
  const isYearly = rule.frequency === "yearly";
  const month = current.add({ months: (rule.interval ?? 1) * (isYearly ? 12 : 1) });
  const next = month.with({ day: Math.min(date, month.daysInMonth) });
  if (next.day === date || rule.bySetPosition) return { next, rule };
  const days =
    date === LONGEST_MONTH
      ? { byMonthDay: [-1] }
      : { byMonthDay: daysUpTo(date), bySetPosition: [-1] };
  return { next, rule: { ...rule, ...days, ...(isYearly && { byMonth: [String(next.month)] }) } };
}
