import { t } from "../../shared/language";
import type { Alert } from "../calendar/events";
import type { Rule } from "../calendar/rule";
import { isBefore, knownZone, type Local, localText, timesIn } from "../calendar/time";
import { updateRebased } from "../groupware/concurrent";
import type { Privacy } from "../groupware/privacy";
import { changing, create, destroy, inverse, type Keyed, type Patch, recover } from "../groupware/records";
import { notify } from "../notices";
import { advance } from "./recurrence";

export const TASK = "Task";

export interface Task {
  id: string;
  accountId: string;
  taskListId: string;
  title?: string | null;
  description?: string | null;
  start?: string | null;
  due?: string | null;
  timeZone?: string | null;
  showWithoutTime?: boolean | null;
  progress?: string | null;
  percentComplete?: number | null;
  priority?: number | null;
  privacy?: Privacy | null;
  recurrenceRule?: Rule | null;
  nextOccurrence?: string | null;
  alerts?: Keyed<Alert> | null;
  links?: Keyed<{ href?: string }> | null;
  updated?: string;
}

export const isDone = ({ progress }: Task) => progress === "completed" || progress === "cancelled";
export const titleOf = ({ title }: Task) => title || t("(no title)");
/** Programs show the nine steps as three, and none. */
export const rankOf = ({ priority }: Task) => (!priority ? 0 : priority < 5 ? 1 : priority === 5 ? 5 : 9);
export const rankText = (rank: number) => ({ 1: t("High"), 5: t("Medium"), 9: t("Low") })[rank] ?? t("None|priority");

export function dueOf({ due, timeZone, showWithoutTime }: Task, zone: string): Local | undefined {
  try {
    return due ? timesIn({ start: due, timeZone, showWithoutTime }, zone).start : undefined;
  } catch {
    return undefined;
  }
}

/** For another day. A time of the day that a phone has set stays, and a beginning does not stay behind the end. */
export function dueOn(task: Task, day: string, zone: string): Patch {
  if (!day) return { due: null };
  const old = dueOf(task, zone);
  const hasTime = !task.showWithoutTime && !!(old ?? task.start);
  const here = timesIn({ start: `${day}T${hasTime ? (old ? localText(old).slice(11) : "23:59:00") : "00:00:00"}` }, zone).start;
  const own = hasTime && knownZone(task.timeZone);
  const due = localText(own ? here.toZonedDateTime(zone).withTimeZone(own).toPlainDateTime() : here);
  return { due, ...(!hasTime && { showWithoutTime: true }), ...(task.start && task.start > due && { start: null }) };
}

export function inOrder(tasks: Task[], zone: string): { task: Task; due?: Local }[] {
  const byDue = (a?: Local, b?: Local) => (a && b ? Number(isBefore(b, a)) - Number(isBefore(a, b)) : Number(!a) - Number(!b));
  return tasks.map((task) => ({ task, due: dueOf(task, zone) }))
    .sort((a, b) => byDue(a.due, b.due) || (rankOf(a.task) || 6) - (rankOf(b.task) || 6) || titleOf(a.task).localeCompare(titleOf(b.task)));
}

const is = (task: Task) => (other: Task) => other.id === task.id && other.accountId === task.accountId;

export const addTask = (accountId: string, task: Patch) => changing(TASK, () => create(TASK, accountId, { "@type": "Task", progress: "needs-action", ...task }));

export async function changeTask(task: Task, patch: Patch, text?: string) {
  const shown = (list: Task[]) => list.map((one) => (is(task)(one) ? { ...one, ...patch } : one));
  await changing(TASK, () => updateRebased(TASK, task.accountId, task.id, task, patch), shown);
  if (text) notify({ text, undo: () => changeTask({ ...task, ...patch }, inverse(task, patch)) });
}

/** Returns the path of the message from which the task was created. */
export function messagePathOf({ links }: Task): string | undefined {
  return Object.values(links ?? {}).find(({ href }) => href?.startsWith(`${location.origin}/mail/`))?.href?.slice(location.origin.length);
}

export function tick(task: Task, zone: string) {
  const next = !isDone(task) && advance(task, zone);
  if (next) return changeTask(task, next, t("Task completed and moved to its next date."));
  return isDone(task)
    ? changeTask(task, { progress: "needs-action", percentComplete: 0 }, t("Task reopened."))
    : changeTask(task, { progress: "completed", percentComplete: 100 }, t("Task completed."));
}

export async function removeTask(task: Task) {
  await changing(TASK, () => destroy(TASK, task.accountId, task.id), (list: Task[]) => list.filter((one) => !is(task)(one)));
  notify({ text: t("Task deleted."), undo: () => changing(TASK, () => recover(TASK, task.accountId, task)) });
}
