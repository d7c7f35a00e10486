// Gives a query its stored data when the connection is lost or stalled, and tracks which queries
// display such data.
import type { Query, QueryKey } from "@tanstack/react-query";

import { Problem } from "../../shared/api/client";
import { t } from "../../shared/language";
import { isPassing, onSign } from "../jmap/client";
import { queries } from "../queries";
import { reachable } from "../shell/state";
import { isOfflineReady, readRecord, type StoredRecord } from "./record-store";
import { READING_TIMEOUT } from "./stalled";

/** The options of a query that has stored data. By default, a query is paused without a network. */
export const WORKS_OFFLINE = { networkMode: "always", refetchOnReconnect: true } as const;
export const SESSION_RECORD = "session";

/** A query that already has data waits longer, so that a slow reload does not cause a notice. */
const RELOAD_TIMEOUT = 3000;

/** The queries that display stored data, each with the time at which that data was current. */
const storedTimes = new WeakMap<Query, number>();
/** Set until the next response, so that dependent queries do not each wait for the timeout. */
let isStalled = false;

onSign("session", () => (isStalled = false));
reachable.subscribe(() => {
  const predicate = (query: Query): boolean => storedTimes.has(query);
  if (reachable.get()) void queries.invalidateQueries({ predicate }, { cancelRefetch: false });
});

/** `fetch` fails with a TypeError if the connection is lost in the middle of a response. */
const isUnreachable = (error: unknown): boolean =>
  error instanceof Problem ? error.status === 0 : error instanceof TypeError;

/** Lets a background task continue with its next item, unless the server is unavailable. */
export function skipRefused(error: unknown): undefined {
  if (error instanceof Problem && !isPassing(error)) return undefined;
  throw error;
}

export const notStored = (): Problem =>
  new Problem(
    0,
    "notStored",
    t("You are offline, and this is not stored in your browser."),
    t("Try again when you are online."),
  );

/** Returns the time of the oldest stored data that a displayed query of this type has. */
export function storedTimeOf(type: string): number | undefined {
  const active = queries.getQueryCache().findAll({ queryKey: [type], type: "active" });
  const times = active.flatMap((query) => storedTimes.get(query) ?? []);
  return times.length > 0 ? Math.min(...times) : undefined;
}

/** The session lists the accounts of others. The next response replaces it if it is outdated. */
export async function restoreSession(): Promise<void> {
  const stored = await readRecord(SESSION_RECORD);
  queries.setQueryData(["jmap-session"], (current: unknown) =>
    current ? undefined : stored?.value,
  );
}

/** Marks the query, and returns the newer of its own data and the stored data. */
function adopt<T>(query: Query, stored: StoredRecord<T>): T {
  const { data, dataUpdatedAt } = query.state;
  const loadedAt = data === undefined ? 0 : (storedTimes.get(query) ?? dataUpdatedAt);
  storedTimes.set(query, Math.max(loadedAt, stored.savedAt));
  isStalled = true;
  void restoreSession();
  return loadedAt >= stored.savedAt ? (data as T) : stored.value;
}

/**
 * Completes the function of the query `queryKey`. If `request` is slow, the stored data is
 * displayed until the response arrives. If the server cannot be reached, it is the result.
 */
export async function withStored<T>(
  queryKey: QueryKey,
  request: Promise<T>,
  loadStored: () => Promise<StoredRecord<T> | undefined>,
): Promise<T> {
  const query = queries.getQueryCache().find({ queryKey })!;
  let isSettled = false;
  const showStored = async (): Promise<void> => {
    const stored = await loadStored();
    if (stored && !isSettled) queries.setQueryData(queryKey, adopt(query, stored));
  };
  const firstTimeout = isStalled ? 0 : READING_TIMEOUT;
  const timer = setTimeout(showStored, query.state.data ? RELOAD_TIMEOUT : firstTimeout);
  try {
    const value = await request;
    storedTimes.delete(query);
    return value;
  } catch (error) {
    if (!isUnreachable(error) || !isOfflineReady()) throw error;
    const stored = await loadStored();
    if (stored) return adopt(query, stored);
    throw query.state.data ? error : notStored();
  } finally {
    isSettled = true;
    clearTimeout(timer);
  }
}
