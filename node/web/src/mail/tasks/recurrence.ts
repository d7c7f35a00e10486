// A recurring task is one record that moves to its next occurrence when it is completed. The server works out that occurrence for a custom rule.
import { Temporal } from "temporal-polyfill";

import { type Repeat, repeatOf, WEEKDAYS, wayOf } from "../calendar/rule";
import { type Day, daysBetween, instantOf, localOf, localText, startOfWeek, utcText } from "../calendar/time";
import type { Patch } from "../groupware/records";
import { nextLateDate } from "./short-months";
import type { Task } from "./tasks";

function inMonth(month: Day, repeat: Repeat, current: Day): Day | undefined {
  const way = repeat.frequency === "yearly" ? "date" : wayOf(repeat, current);
  const days = Array.from({ length: month.daysInMonth }, (_, index) => month.with({ day: index + 1 }));
  const weekdays = days.filter(({ dayOfWeek }) => dayOfWeek === current.dayOfWeek);
  return { date: days[current.day - 1] ?? days.at(-1), "last day": days.at(-1), weekday: weekdays[Math.ceil(current.day / 7) - 1], "last weekday": weekdays.at(-1) }[way];
}

export function nextOccurrence(repeat: Repeat, current: Day): Day | undefined {
  const { frequency, interval, weekdays } = repeat;
  if (frequency === "daily") return current.add({ days: interval });
  if (frequency === "weekly") {
    const week = startOfWeek(current, WEEKDAYS.indexOf(repeat.firstDayOfWeek ?? "mo") + 1);
    const days = [0, interval].flatMap((weeks) => WEEKDAYS.map((_, days) => week.add({ weeks, days })));
    return days.find((day) => daysBetween(current, day) > 0 && weekdays.includes(day.dayOfWeek));
  }
  return inMonth(current.add({ months: interval * (frequency === "yearly" ? 12 : 1) }), repeat, current);
}

/** Returns the patch that moves a task and its reminders to the next occurrence, or `undefined` if there is none. */
export function advance({ recurrenceRule: rule, start, due, alerts, nextOccurrence: custom }: Task, zone: string): Patch | undefined {
  const anchor = start ?? due;
  if (!rule || !anchor || rule.count === 1) return undefined;
  const current = Temporal.PlainDate.from(anchor);
  const repeat = repeatOf(rule, current);
  const late = nextLateDate(rule, current);
  const next = late?.next ?? (repeat ? nextOccurrence(repeat, current) : custom && Temporal.PlainDate.from(custom));
  if (!next || (rule.until && next.toString() > rule.until)) return undefined;
  const step = !late && !repeat && custom ? Temporal.PlainDateTime.from(anchor).until(custom) : { days: daysBetween(current, next) };
  const shift = (time?: string | null): string | null => (time ? localText(Temporal.PlainDateTime.from(time).add(step)) : null);
  const shifted = Object.entries(alerts ?? {}).map(([id, { trigger, ...alert }]) => {
    const when = trigger.when && utcText(instantOf(localOf(Date.parse(trigger.when), zone).add(step), zone));
    return [id, { ...alert, trigger: { ...trigger, when } }];
  });
  return { start: shift(start), due: shift(due), alerts: alerts && Object.fromEntries(shifted), recurrenceRule: { ...(late?.rule ?? rule), count: rule.count && rule.count - 1 } };
}
