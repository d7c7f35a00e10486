// A task as the editor holds it. Only the changed parts are sent, so properties from other clients are preserved.
import { Temporal } from "temporal-polyfill";

import { type Repeat, repeatOf, ruleOf } from "../calendar/rule";
import { daysBetween, instantOf, localOf, localText, parseDay, utcText } from "../calendar/time";
import { difference, newKey, orNull, type Patch } from "../groupware/records";
import { dueOf, dueOn, rankOf, type Task } from "./tasks";

export interface TaskDraft {
  title: string;
  description: string;
  priority: number;
  privacy: NonNullable<Task["privacy"]>;
  taskListId: string;
  /** The due date, or empty. */
  day: string;
  /** The local date and time of the reminder, or empty. */
  reminder: string;
  /** `kept` stands for a rule that the editor cannot express. */
  repeat: Repeat | "kept" | undefined;
}

/** The editor shows the first alert that has a fixed time. */
const fixedAlertId = ({ alerts }: Task): string | undefined => Object.keys(alerts ?? {}).find((id) => alerts![id].trigger.when);

export function draftOf(task: Task, zone: string): TaskDraft {
  const when = task.alerts?.[fixedAlertId(task) ?? ""]?.trigger.when;
  const day = dueOf(task, zone)?.toPlainDate();
  // The editor derives the days of a rule from the due date, whereas a stored rule refers to the start.
  const isEditable = day && (task.start ?? task.due)!.startsWith(day.toString());
  return {
    title: task.title ?? "", description: task.description ?? "", priority: rankOf(task), taskListId: task.taskListId, day: day?.toString() ?? "",
    privacy: task.privacy ?? "public",
    reminder: when ? localText(localOf(Date.parse(when), zone)).slice(0, 16) : "",
    repeat: task.recurrenceRule ? (isEditable && repeatOf(task.recurrenceRule, day)) || "kept" : undefined,
  };
}

/** Returns the reminder at the same distance from the due date `to` as it had from the due date `from`. */
export function movedReminder(reminder: string, from: string, to: string): string {
  const [before, after] = [parseDay(from), parseDay(to)];
  if (!reminder || !before || !after) return reminder;
  return localText(Temporal.PlainDateTime.from(reminder).add({ days: daysBetween(before, after) })).slice(0, 16);
}

function alertsWith(task: Task, reminder: string, zone: string): Task["alerts"] {
  const id = fixedAlertId(task) ?? newKey();
  const { [id]: _, ...others } = task.alerts ?? {};
  if (!reminder) return orNull(others);
  const when = utcText(instantOf(Temporal.PlainDateTime.from(reminder), zone));
  return { ...others, [id]: { "@type": "Alert", action: "display", trigger: { "@type": "AbsoluteTrigger", when } } };
}

export function patchOf(task: Task, before: TaskDraft, draft: TaskDraft, zone: string): Patch {
  const changed = difference({ ...before }, { ...draft });
  const { day, reminder, repeat: _, ...patch } = changed;
  if (day !== undefined) Object.assign(patch, dueOn(task, draft.day, zone));
  if (reminder !== undefined) patch.alerts = alertsWith(task, draft.reminder, zone);
  if (draft.repeat !== "kept" && ("repeat" in changed || (draft.repeat && day !== undefined))) {
    const first = parseDay(draft.day);
    patch.recurrenceRule = draft.repeat && first ? ruleOf(draft.repeat, first) : null;
    // RFC 5545 requires DTSTART in a recurring task.
    if (patch.recurrenceRule) patch.start = patch.due ?? task.due;
  }
  return patch;
}
