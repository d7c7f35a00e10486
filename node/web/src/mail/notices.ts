// Short messages at the edge of the window: what was done, with a way back, and what went wrong. The shell shows them.
import { useSyncExternalStore } from "react";

import { Problem } from "../shared/api/client";

export interface Notice {
  id: number;
  text: string;
  isError?: boolean;
  /** Shown as "Undo", and done by the key `z`. */
  undo?: () => unknown;
  /** Another button. */
  action?: { label: string; run: () => unknown };
  /** How long it stays; `Infinity` until it is closed. */
  seconds?: number;
}

const MOST = 3;
let all: Notice[] = [];
let count = 0;
const listeners = new Set<() => void>();

function keep(notices: Notice[]) {
  all = notices;
  listeners.forEach((listener) => listener());
}

export const dismiss = (id: number) => keep(all.filter((notice) => notice.id !== id));

/** Shows it, and returns what takes it away. */
export function notify(notice: Omit<Notice, "id">): () => void {
  const id = ++count;
  const seconds = notice.seconds ?? (notice.undo || notice.isError ? 10 : 5);
  // one that names its time, as that of a message on its way does, is not pushed out
  const passing = all.filter((one) => one.seconds === undefined).slice(0, 1 - MOST);
  keep([...all.filter((one) => !passing.includes(one)), { ...notice, id }]);
  if (seconds < Infinity) setTimeout(() => dismiss(id), seconds * 1000);
  return () => dismiss(id);
}

export function complain(error: unknown) {
  const text = error instanceof Problem ? `${error.message} ${error.remedy}`.trim() : String(error);
  notify({ text, isError: true });
}

/** Takes back the last thing that can be, or that of this notice. */
export function undo(notice = all.filter((one) => one.undo).at(-1)) {
  if (!notice) return;
  dismiss(notice.id);
  Promise.resolve().then(notice.undo).catch(complain);
}

function subscribe(listener: () => void) {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

export const useNotices = () => useSyncExternalStore(subscribe, () => all);
