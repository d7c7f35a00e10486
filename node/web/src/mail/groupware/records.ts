// Reading and changing events, cards, tasks and notes. Keys of queries begin with the name of the type.
import { type Arguments, call, calls, from, type Got, problemOf, type Queried, set } from "../jmap/client";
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

export const create = async (type: string, accountId: string, record: object, more: Arguments = {}) =>
  (await set(type, { accountId, create: { made: asNew(record) }, ...more })).created!.made.id;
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
  const fold = (text: string) => text.normalize("NFKD").replace(/\p{M}/gu, "").toLowerCase();
  if (!search.trim()) return true;
  const whole = fold(texts.join(" "));
  return fold(search).split(/\s+/).every((word) => whole.includes(word));
}
