// Merges a user's changes with those that others have saved since the form was filled.

type Fields = Record<string, unknown>;

/** Both sides have changed the same value. */
export class Conflict extends Error {}

const isFields = (value: unknown): value is Fields =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/** Compares JSON values. An absent field equals `null`. */
export function isSame(a: unknown, b: unknown): boolean {
  if (Array.isArray(a) && Array.isArray(b))
    return a.length === b.length && a.every((item, at) => isSame(item, b[at]));
  if (isFields(a) && isFields(b))
    return Object.keys({ ...a, ...b }).every((name) => isSame(a[name], b[name]));
  return (a ?? null) === (b ?? null);
}

const has = (list: unknown[], item: unknown): boolean => list.some((other) => isSame(other, item));

function mergeLists(base: unknown[], mine: unknown[], theirs: unknown[]): unknown[] {
  const isEditOfMissingItem =
    base.some((item) => !has(mine, item) && !has(theirs, item)) &&
    mine.some((item) => !has(base, item) && !has(theirs, item));
  const isReordered = !isSame(
    base.filter((item) => has(theirs, item)),
    theirs.filter((item) => has(base, item)),
  );
  const isTheirEditOfMissingItem =
    base.some((item) => isFields(item) && !has(mine, item) && !has(theirs, item)) &&
    theirs.some((item) => !has(base, item));
  if (isEditOfMissingItem || isReordered || isTheirEditOfMissingItem) throw new Conflict();
  const merged = mine.filter((item) => has(theirs, item) || !has(base, item));
  // Order matters in a list of rules, so each of their items follows its predecessor.
  let next = 0;
  for (const item of theirs) {
    const at = merged.findIndex((other) => isSame(other, item));
    if (at >= 0) next = at + 1;
    else if (!has(base, item)) merged.splice(next++, 0, item);
    // The user has edited or removed this item. An edited version stands in its place.
    else if (next < merged.length && !has(theirs, merged[next])) next++;
  }
  return merged;
}

function merge(base: unknown, mine: unknown, theirs: unknown): unknown {
  if (isSame(base, theirs) || isSame(mine, theirs)) return mine;
  if (isSame(base, mine)) return theirs;
  if (Array.isArray(mine) && Array.isArray(theirs))
    return mergeLists(Array.isArray(base) ? base : [], mine, theirs);
  // A field that only the form knows may depend on what they have changed.
  if (
    isFields(base) &&
    isFields(mine) &&
    isFields(theirs) &&
    Object.keys(mine).every((name) => name in base)
  ) {
    return mergeAll(base, mine, theirs);
  }
  throw new Conflict();
}

/** Returns the fields of `mine` with the changes from `base` to `theirs`, or throws a [Conflict]. */
export function mergeFields(base: Fields, mine: Fields, theirs: Fields): Fields {
  return Object.fromEntries(
    Object.entries(mine).map(([name, value]) => [name, merge(base[name], value, theirs[name])]),
  );
}

/** Like `mergeFields`, for objects without read-only fields: it also keeps the fields that they have added. */
export function mergeAll(base: Fields, mine: Fields, theirs: Fields): Fields {
  return mergeFields(
    base,
    { ...Object.fromEntries(Object.keys(theirs).map((name) => [name, undefined])), ...mine },
    theirs,
  );
}
