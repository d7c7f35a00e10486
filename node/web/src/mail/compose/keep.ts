// Drafts in the browser: each change at once, so that neither a reload nor a lost connection takes anything.
import { type IDBPDatabase, openDB } from "idb";

import { ownAccount } from "../jmap/session";
import { DRAFTS, mayKeep } from "../offline/shelf";
import { orStoredAfter, WRITING_TIMEOUT } from "../offline/stalled";
import type { Draft } from "./draft";
import { KEPT } from "./open";

let opened: Promise<IDBPDatabase> | undefined;

/** Without a database, as in some private windows and at public computers, there is only the node. */
async function using<T>(work: (database: IDBPDatabase) => Promise<T>): Promise<T | undefined> {
  if (!mayKeep()) return undefined;
  try {
    opened ??= openDB(DRAFTS + ownAccount(), 1, {
      upgrade: (database) => ["drafts", "bytes", "known"].forEach((name) => database.createObjectStore(name)),
      blocking: () => void opened?.then((database) => database.close()),
    });
    return await work(await opened);
  } catch {
    return undefined;
  }
}

const bytesOf = (id: string) => IDBKeyRange.bound([id], [id, []]);

/** Whether it is kept. */
export const keepDraft = async (draft: Draft) => !!(await using((database) => {
  localStorage.setItem(KEPT, "1");
  return database.put("drafts", draft, draft.id);
}));
export const keepBytes = (id: string, key: string, bytes: Blob) => using((database) => database.put("bytes", bytes, [id, key]));
export const keptBytes = (id: string, key: string) => using<Blob>((database) => database.get("bytes", [id, key]));
export const keptDraft = (id: string) => using<Draft>((database) => database.get("drafts", id));
export const keptIds = async () => ((await using((database) => database.getAllKeys("drafts"))) ?? []) as string[];

export const forgetDraft = (id: string) => using((database) => Promise.all([database.delete("drafts", id), database.delete("bytes", bytesOf(id))]));

/** What the node says, or without it what it said the last time. */
export async function remembered<T>(name: string, ask: () => Promise<T>): Promise<T> {
  try {
    const answer = await orStoredAfter(WRITING_TIMEOUT, ask(), () => using<T>((database) => database.get("known", name)));
    void using((database) => database.put("known", answer, name));
    return answer;
  } catch (error) {
    const known = await using<T>((database) => database.get("known", name));
    if (known) return known;
    throw error;
  }
}

/** Makes a draft this tab's; what gives it back, or nothing if another tab has it. */
export const claim = (id: string) => new Promise<(() => void) | undefined>((resolve) => {
  if (!("locks" in navigator)) return resolve(() => undefined);
  void navigator.locks.request(`posthouse-draft-${id}`, { ifAvailable: true }, (lock) => (lock ? new Promise<void>((release) => resolve(release)) : resolve(undefined)));
});
