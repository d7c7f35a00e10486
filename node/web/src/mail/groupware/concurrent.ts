// A patch replaces a whole list, such as the guests. This keeps the entries that others have changed while an editor was open.
import type { Arguments } from "../jmap/client";
import { updateStored } from "../jmap/stored";
import { getOne, isSame, type Keyed, newKey, type Patch, update } from "./records";

type Entries = Keyed<unknown>;

/** The lists, each with the property that identifies an entry. The server's keys can change, except in a set. */
const LISTS: Record<string, string | null> = {
  participants: "calendarAddress",
  alerts: "trigger",
  links: "title",
  emails: "address",
  phones: "number",
  addresses: "components",
  anniversaries: "kind",
  media: "kind",
  members: null,
  keywords: null,
};

const entriesOf = (record: object, name: string) => ((record as Patch)[name] ?? {}) as Entries;

/** Returns `current` with the entries that were added, changed or removed between `base` and `edited`. */
function mergeEntries(property: string | null, base: Entries, edited: Entries, current: Entries): Entries {
  const identity = (entries: Entries, key: string) => (property ? JSON.stringify((entries[key] as Patch)[property] ?? entries[key]) : key);
  const merged = { ...current };
  const unmatched = new Set(Object.keys(current));
  for (const key of Object.keys({ ...base, ...edited })) {
    const find = (entries: Entries) => (key in entries ? [key, ...unmatched].find((other) => unmatched.has(other) && identity(current, other) === identity(entries, key)) : undefined);
    // The edited entry is already stored if the response to an earlier save was lost.
    const stored = find(base) ?? find(edited);
    if (stored !== undefined) unmatched.delete(stored);
    if (isSame(base[key], edited[key])) continue;
    if (key in edited) merged[stored ?? (property ? newKey() : key)] = edited[key];
    else if (stored !== undefined) delete merged[stored];
  }
  return merged;
}

const listsIn = (patch: Patch) => Object.keys(LISTS).filter((name) => name in patch);

/** Adapts a patch that was made for `base` to the record `current`. */
export function rebasedOn(current: object, base: object, patch: Patch): Patch {
  const result = { ...patch };
  for (const name of listsIn(patch)) {
    if (isSame(entriesOf(base, name), entriesOf(current, name))) continue;
    result[name] = mergeEntries(LISTS[name], entriesOf(base, name), entriesOf(patch, name), entriesOf(current, name));
  }
  return result;
}

/** Adapts a patch that was made for `base` to the stored record. */
export async function rebased(type: string, accountId: string, id: string, base: object, patch: Patch): Promise<Patch> {
  return listsIn(patch).length === 0 ? patch : rebasedOn(await getOne<Patch>(type, accountId, id), base, patch);
}

/** Applies a patch that was made for `base` to the stored record. */
export function updateRebased(type: string, accountId: string, id: string, base: object, patch: Patch, more: Arguments = {}): Promise<unknown> {
  if (listsIn(patch).length === 0) return update(type, accountId, id, patch, more);
  return updateStored(type, accountId, id, (current: Patch) => rebasedOn(current, base, patch), more);
}
