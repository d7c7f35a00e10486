import { useSyncExternalStore } from "react";

import { start } from "../shared/start";
import { set } from "./jmap/client";
import { complain } from "./notices";

/** How somebody wants the pages. Kept by the node, so they are the same at every computer. */
export interface Preferences {
  /** Empty: the browser's. */
  language: string;
  /** How dates and numbers are written, such as `de-CH`; empty: as the language does. */
  formats: string;
  /** Empty: the browser's. */
  timeZone: string;
  /** 1 is Monday, 7 is Sunday. */
  firstDay: number;
  scheme: "auto" | "light" | "dark";
  conversations: boolean;
  /** Keys of one letter (WCAG 2.1.4). */
  keys: boolean;
  /** New messages are plain text. */
  plainText: boolean;
  /** Seconds in which sending can be undone; 0: it goes at once. */
  undoSeconds: number;
  /** Senders whose pictures at other servers are always shown. */
  picturesFrom: string[];
}

let known: Preferences | undefined;
const listeners = new Set<() => void>();

export function preferences(): Preferences {
  return (known ??= {
    language: "", formats: "", timeZone: "", firstDay: 1, scheme: "auto", conversations: start.appearance.conversations ?? true,
    keys: true, plainText: false, undoSeconds: 15, picturesFrom: [], ...start.preferences,
  });
}

export const timeZone = () => preferences().timeZone || Intl.DateTimeFormat().resolvedOptions().timeZone;

function take(change: Partial<Preferences>) {
  known = { ...preferences(), ...change };
  listeners.forEach((listener) => listener());
}

/** Holds at once, and is taken back if the node refuses. Says whether it was stored. */
export async function prefer(change: Partial<Preferences>): Promise<boolean> {
  const before = Object.fromEntries(Object.keys(change).map((name) => [name, preferences()[name as keyof Preferences]]));
  take(change);
  try {
    await set("Preferences", { update: { singleton: change } });
    return true;
  } catch (error) {
    take(before);
    complain(error);
    return false;
  }
}

function subscribe(listener: () => void) {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

export const usePreferences = () => useSyncExternalStore(subscribe, preferences);
