// A patch replaces a whole list, such as the guests. This keeps the entries that others have changed while an editor was open.
import { getOne, isSame, type Keyed, newKey, type Patch } from "./records";

type Entries = Keyed<unknown>;

/** The lists, each with the property that identifies an entry. The server's keys can change, except in a set. */
const LISTS: Record<string, string | null> = {
  participants: "calendarAddress",
  links: "title",
  emails: "address",
  phones: "number",
  addresses: "components",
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
    const wanted = identity(key in base ? base : edited, key);
    const stored = [key, ...unmatched].find((other) => unmatched.has(other) && identity(current, other) === wanted);
    if (stored !== undefined) unmatched.delete(stored);
    if (isSame(base[key], edited[key])) continue;
    if (key in edited) merged[stored ?? (property ? newKey() : key)] = edited[key];
    else if (stored !== undefined) delete merged[stored];
  }
  return merged;
}

/** Adapts a patch that was made for `base` to the stored record. */
export async function rebased(type: string, accountId: string, id: string, base: object, patch: Patch): Promise<Patch> {
  const names = Object.keys(LISTS).filter((name) => name in patch);
  if (names.length === 0) return patch;
  const current = await getOne<Patch>(type, accountId, id);
  const result = { ...patch };
  for (const name of names) {
    if (isSame(entriesOf(base, name), entriesOf(current, name))) continue;
    result[name] = mergeEntries(LISTS[name], entriesOf(base, name), entriesOf(patch, name), entriesOf(current, name));
  }
  return result;
}
