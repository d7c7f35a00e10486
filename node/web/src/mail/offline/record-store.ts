// Stores calendars, contacts and invitations in the browser. They are in a cache, like the bodies
// of messages, so that they are removed with those when a session ends.
import { ownAccount } from "../jmap/client";
import { signedOff } from "../shell/state";
import { mayKeep, RECORDS } from "./shelf";

const RECORD_PATH = "/stored/";

export interface StoredRecord<T> {
  value: T;
  /** When the value was loaded from the server, in milliseconds since the epoch. */
  savedAt: number;
  /** The JMAP state of the value's data type at that time. */
  state?: string;
}

const cacheName = (): string => RECORDS + ownAccount();
const mayStore = (): boolean => "caches" in globalThis && mayKeep() && !signedOff.get();

/** Whether offline use is allowed and works in this browser. */
export const isOfflineReady = (): boolean => mayStore() && !!navigator.serviceWorker?.controller;

/** Opening a cache creates it, so this fails where nothing may be stored. */
export async function openCache(): Promise<Cache> {
  if (!mayStore()) throw new Error("offline use is not allowed");
  return caches.open(cacheName());
}

/** Returns a stored response. Storage that cannot be read counts as empty. */
export async function storedResponse(address: string): Promise<Response | undefined> {
  if (!mayStore()) return undefined;
  return caches.match(address, { cacheName: cacheName(), ignoreVary: true }).catch(() => undefined);
}

export async function readRecord<T>(key: string): Promise<StoredRecord<T> | undefined> {
  const response = await storedResponse(RECORD_PATH + key);
  return response?.json().catch(() => undefined);
}

export async function writeRecord<T>(key: string, value: T, state?: string): Promise<void> {
  const record: StoredRecord<T> = { value, savedAt: Date.now(), state };
  await (await openCache()).put(RECORD_PATH + key, new Response(JSON.stringify(record)));
}

export async function deleteRecord(key: string): Promise<void> {
  await (await openCache()).delete(RECORD_PATH + key);
}

export async function recordKeys(prefix: string): Promise<string[]> {
  const paths = (await (await openCache()).keys()).map(({ url }) => new URL(url).pathname);
  const matching = paths.filter((path) => path.startsWith(RECORD_PATH + prefix));
  return matching.map((path) => decodeURI(path.slice(RECORD_PATH.length)));
}

/** Removes the records whose keys begin with `prefix`, except the `wanted` ones. */
export async function pruneRecords(prefix: string, wanted: string[]): Promise<void> {
  for (const key of await recordKeys(prefix)) {
    if (!wanted.includes(key)) await deleteRecord(key);
  }
}

/** Runs `work` while no other tab runs work of the same name. */
export async function exclusively(name: string, work: () => Promise<void>): Promise<void> {
  await navigator.locks.request(RECORDS + name, work);
}
