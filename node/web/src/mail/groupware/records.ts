// Reading and changing events, cards, tasks and notes. Keys of queries begin with the name of the type.
import { Problem } from "../../shared/api/client";
import { searchForm } from "../../shared/search-form";
import { type Arguments, call, calls, from, type Got, isPassing, problemOf, type Queried, set } from "../jmap/client";
import { useNews } from "../jmap/news";
import { complain } from "../notices";
import { requireConnection } from "../offline/require-connection";
import { queries } from "../queries";

export type Patch = Record<string, unknown>;
/** Entries such as guests and addresses, under keys that the server has chosen. */
export type Keyed<T> = Record<string, T>;

const PAGE = 500;

/** News are heard only while an area is shown, so it asks again when it is opened. */
export const FRESH = { staleTime: 0, refetchOnWindowFocus: false } as const;

export const newKey = () => `n${crypto.getRandomValues(new Uint32Array(1))[0].toString(36)}`;
export const isSame = (a: unknown, b: unknown) => JSON.stringify(a ?? null) === JSON.stringify(b ?? null);
export const orNull = <T extends object>(map: T) => (Object.keys(map).length > 0 ? map : null);

/** The properties in which `after` differs. */
export const difference = (before: Patch, after: Patch): Patch => Object.fromEntries(Object.entries(after).filter(([name, value]) => !isSame(value, before[name])));

/** What takes a patch of whole properties back. */
export const inverse = (record: object, patch: Patch): Patch => Object.fromEntries(Object.keys(patch).map((name) => [name, (record as Patch)[name] ?? null]));

/** Without what the server sets, and without what has no value: fit to be made. */
export function asNew(record: object): Patch {
  const serverSet = ["id", "accountId", "isOrigin", "baseEventId", "created", "updated", "method", "utcStart", "utcEnd", "nextOccurrence"];
  return Object.fromEntries(Object.entries(record).filter(([name, value]) => value != null && !serverSet.includes(name)));
}

/** One page of a query with its records, in the query's order. */
export async function findPage<T extends { id: string }>(type: string, accountId: string, query: Arguments, get: Arguments = {}, signal?: AbortSignal) {
  const [found, got] = await calls<[Queried, Got<T>]>([
    [`${type}/query`, { accountId, calculateTotal: true, ...query }],
    [`${type}/get`, { accountId, "#ids": from(0, `${type}/query`, "/ids"), ...get }],
  ], { signal });
  const byId = new Map(got.list.map((record) => [record.id, record]));
  return { list: found.ids.flatMap((id) => byId.get(id) ?? []), count: found.ids.length, total: found.total ?? found.ids.length };
}

export async function findAll<T extends { id: string }>(type: string, accountId: string, query: Arguments, get?: Arguments, signal?: AbortSignal): Promise<T[]> {
  const all = new Map<string, T>();
  for (let position = 0; ; ) {
    const { list, count, total } = await findPage<T>(type, accountId, { ...query, position, limit: PAGE }, get, signal);
    for (const record of list) all.set(record.id, record);
    position += count;
    if (count === 0 || position >= total) return [...all.values()];
  }
}

export async function getOne<T>(type: string, accountId: string, id: string, more: Arguments = {}): Promise<T> {
  const [record] = (await call<Got<T>>(`${type}/get`, { accountId, ids: [id], ...more })).list;
  if (!record) throw problemOf({ type: "notFound" });
  return record;
}

/** For each `uid` from `newUid`, the attempts that may have succeeded although they were not answered. */
const unanswered = new Map<unknown, { accountId: string; record: Patch }[]>();

/** A form keeps one such `uid` for all its attempts. Saving again after a lost response then makes no duplicate, even with other content. */
export function newUid(): string {
  const uid = crypto.randomUUID();
  unanswered.set(uid, []);
  return uid;
}

/** Returns the ID of the record if an unanswered attempt has stored it. It then gets what the user has changed since. */
async function resumeCreation(type: string, accountId: string, record: Patch, more: Arguments): Promise<string | undefined> {
  const attempts = unanswered.get(record.uid) ?? [];
  const changed = attempts.flatMap((one) => Object.keys({ ...one.record, ...record }).filter((name) => !isSame(one.record[name], record[name])));
  for (const tried of new Set(attempts.map((one) => one.accountId))) {
    const [id] = (await call<Queried>(`${type}/query`, { accountId: tried, filter: { uid: record.uid } })).ids;
    if (!id) continue;
    if (tried !== accountId) await destroy(type, tried, id, more);
    else {
      if (changed.length > 0) await update(type, accountId, id, Object.fromEntries(changed.map((name) => [name, record[name] ?? null])), more);
      return id;
    }
  }
  return undefined;
}

export async function create(type: string, accountId: string, wanted: object, more: Arguments = {}): Promise<string> {
  const record = asNew(wanted);
  try {
    const id = (await resumeCreation(type, accountId, record, more)) ?? (await set(type, { accountId, create: { made: record }, ...more })).created!.made.id;
    unanswered.delete(record.uid);
    return id;
  } catch (error) {
    // A response that breaks off fails while it is being read.
    if (isPassing(error) || !(error instanceof Problem)) unanswered.get(record.uid)?.push({ accountId, record });
    throw error;
  }
}

/** Undoes a deletion. The server recovers what it had stored, including details that only other clients show. */
export const recover = (type: string, accountId: string, record: object): Promise<string> => create(type, accountId, record, { recoverDeleted: true });
export const update = (type: string, accountId: string, id: string, patch: Patch, more: Arguments = {}) => set(type, { accountId, update: { [id]: patch }, ...more });
export const destroy = (type: string, accountId: string, id: string, more: Arguments = {}) => set(type, { accountId, destroy: [id], ...more });

const waiting = new Map<string, number>();
let last: Promise<unknown> = Promise.resolve();

/** An answer from before a change that is under way would make it jump back, so the last change does the asking. */
export function refresh(type: string) {
  if (!waiting.get(type)) void queries.invalidateQueries({ queryKey: [type] });
}

export function useFresh(type: string) {
  useNews([type], () => refresh(type));
}

/** Makes changes one after the other. With `shown`, the lists of the type show it at once, and go back if it is refused. */
export async function changing<R, T = never>(type: string, action: () => Promise<R>, shown?: (list: T[]) => T[]): Promise<R> {
  const lists = { queryKey: [type, "list"] };
  waiting.set(type, (waiting.get(type) ?? 0) + 1);
  if (shown) void queries.cancelQueries(lists);
  const before = shown ? queries.getQueriesData<T[]>(lists) : [];
  if (shown) queries.setQueriesData<T[]>(lists, (list) => list && shown(list));
  // Notes are saved again until the server has them.
  const done = last.then(type === "Note" ? undefined : requireConnection).then(action);
  last = done.catch(() => undefined);
  try {
    return await done;
  } catch (error) {
    for (const [key, list] of before) queries.setQueryData(key, list);
    throw error;
  } finally {
    waiting.set(type, waiting.get(type)! - 1);
    refresh(type);
  }
}

/** For a change that nobody waits for. */
export const attempt = (change: Promise<unknown>) => void change.catch(complain);

/** Whether each word of a search is in one of the texts. */
export function hasWords(search: string, ...texts: (string | null | undefined)[]): boolean {
  if (!search.trim()) return true;
  const whole = searchForm(texts.join(" "));
  return searchForm(search).split(/\s+/).every((word) => whole.includes(word));
}
