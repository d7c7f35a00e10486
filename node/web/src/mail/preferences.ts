import { useSyncExternalStore } from "react";

import { start } from "../shared/start";
import type { Favourite } from "./inbox/folders/favourites";
import type { MarkReadPolicy } from "./inbox/pending-reads";
import { call, type Got, ownAccount, set } from "./jmap/client";
import { updateStored } from "./jmap/stored";
import { complain } from "./notices";

export interface Label { keyword: string; name: string; colour: string }

/** How somebody wants the pages. Kept by the node, so they are the same at every computer. */
export interface Preferences {
  /** Empty: the browser's. */
  language: string;
  /** How dates and numbers are written, such as `de-CH`; empty: as the language does. */
  formats: string;
  /** Empty: the browser's. */
  timeZone: string;
  /** Shown beside the hours of the calendar; empty for none. */
  secondTimeZone: string;
  /** The offset of the reminder for new events, such as `-PT15M`; empty for none. */
  defaultReminder: string;
  /** Reminders are also shown as desktop notifications, if the browser permits it. */
  reminderNotifications: boolean;
  /** The principals whose free/busy times the calendar shows. */
  colleagues: { id: string; name: string }[];
  /** The day and week views have a column for each person. */
  sideBySide: boolean;
  /** 1 is Monday, 7 is Sunday. */
  firstDay: number;
  scheme: "auto" | "light" | "dark";
  conversations: boolean;
  favouriteFolders: Favourite[];
  /** The parts of the sidebar that the user has expanded or collapsed. A key is an account ID or `favourites`. */
  expandedSections: Record<string, boolean | undefined>;
  compactRows: boolean;
  readingPane: "right" | "below" | "off";
  markRead: MarkReadPolicy;
  /** Applies to shared and delegated mailboxes. */
  markReadInOthers: MarkReadPolicy;
  notifyNewMail: boolean;
  /** The shared and delegated accounts whose new mail Web Push announces. */
  pushMailboxes: string[];
  labels: Label[];
  /** Keys of one letter (WCAG 2.1.4). */
  keys: boolean;
  /** New messages are plain text. */
  plainText: boolean;
  /** Plain text messages are displayed in a fixed-width font. */
  fixedWidthFont: boolean;
  /** Seconds in which sending can be undone; 0: it goes at once. */
  undoSeconds: number;
  /** Senders whose pictures at other servers are always shown. */
  picturesFrom: string[];
}

export const DEFAULT_REMINDER = "-PT15M";

let known: Preferences | undefined;
/** Counts the local changes that were started and those that have finished. */
const saves = { started: 0, finished: 0 };
const listeners = new Set<() => void>();

export function preferences(): Preferences {
  return (known ??= {
    secondTimeZone: "", defaultReminder: DEFAULT_REMINDER, reminderNotifications: true, colleagues: [],
    language: "", formats: "", timeZone: "", firstDay: 1, scheme: "auto", conversations: start.appearance.conversations ?? true,
    favouriteFolders: [], expandedSections: {}, sideBySide: false,
    compactRows: false, readingPane: "right", markRead: 0, markReadInOthers: 0, notifyNewMail: false, pushMailboxes: [], labels: [],
    keys: true, plainText: false, fixedWidthFont: false, undoSeconds: 15, picturesFrom: [], ...start.preferences,
  });
}

export const timeZone = () => preferences().timeZone || Intl.DateTimeFormat().resolvedOptions().timeZone;

function take(change: Partial<Preferences>) {
  known = { ...preferences(), ...change };
  listeners.forEach((listener) => listener());
}

/** The lists and maps. Writing this tab's copy of one would undo the changes of other tabs and devices. */
type Collection = { [Name in keyof Preferences]: Preferences[Name] extends object ? Name : never }[keyof Preferences];

/** Holds at once, and is taken back if the node refuses. Says whether it was stored. */
export function prefer(change: Partial<Preferences> & { [Name in Collection]?: never }): Promise<boolean> {
  return save(change, () => set("Preferences", { update: { singleton: change } }));
}

let lastEdit: Promise<unknown> = Promise.resolve();

/** Like `prefer`, for a list or a map. `edit` is applied to this tab's copy, and then to the stored one. */
export function editPreference<Name extends Collection>(name: Name, edit: (value: Preferences[Name]) => Preferences[Name]): Promise<boolean> {
  const empty = (Array.isArray(preferences()[name]) ? [] : {}) as Preferences[Name];
  const patchFor = (stored: Partial<Preferences>): Partial<Preferences> => ({ [name]: edit(stored[name] ?? empty) });
  return save(patchFor(preferences()), async () => {
    // Edits take turns, so that a removal cannot overtake the addition before it.
    const done = lastEdit.then(() => updateStored("Preferences", ownAccount(), "singleton", patchFor));
    lastEdit = done.catch(() => undefined);
    const stored = await done;
    if (saves.started === saves.finished + 1) take(stored);
  });
}

/** Adds an item to a list, or removes it. */
export function preferItem(name: "picturesFrom" | "pushMailboxes", item: string, isIncluded: boolean): Promise<boolean> {
  return editPreference(name, (list) => (isIncluded ? [...new Set([...list, item])] : list.filter((other) => other !== item)));
}

async function save(change: Partial<Preferences>, store: () => Promise<unknown>): Promise<boolean> {
  const before = Object.fromEntries(Object.keys(change).map((name) => [name, preferences()[name as keyof Preferences]]));
  take(change);
  saves.started++;
  try {
    await store();
    return true;
  } catch (error) {
    take(before);
    complain(error);
    return false;
  } finally {
    saves.finished++;
  }
}

/** Adopts changes from other tabs and devices. A response that may predate a local change is ignored. */
export async function reloadPreferences(): Promise<void> {
  const { finished } = saves;
  const { list } = await call<Got<Partial<Preferences>>>("Preferences/get", { ids: null });
  if (saves.started === finished) take(list[0]);
}

export function subscribe(listener: () => void) {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

export const usePreferences = () => useSyncExternalStore(subscribe, preferences);
