// How the editor is opened. It is loaded when somebody first writes.
import { useSyncExternalStore } from "react";

export interface Address { name?: string | null; email: string }

export type Wish =
  | { kind: "new"; to?: Address[]; subject?: string; text?: string }
  | { kind: "mailto"; url: string }
  | { kind: "reply" | "all" | "forward" | "draft"; accountId: string; emailId: string }
  /** One that this tab has already. */
  | { kind: "kept"; id: string };

/** Is in `localStorage` while the browser may have drafts: without any, the first screen loads nothing for them. */
export const KEPT = "posthouse-drafts";

let wishes: { id: number; wish: Wish }[] = [];
let count = 0;
const listeners = new Set<() => void>();

function keep(next: typeof wishes) {
  wishes = next;
  listeners.forEach((listener) => listener());
}

export const compose = (wish: Wish) => keep([...wishes, { id: ++count, wish }]);
export const closeEditor = (id: number) => keep(wishes.filter((one) => one.id !== id));

function subscribe(listener: () => void) {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

/** Editors that are open. */
export const useEditors = () => useSyncExternalStore(subscribe, () => wishes);
