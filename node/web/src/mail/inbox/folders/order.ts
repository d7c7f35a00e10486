// The order of sibling folders. Those with a role keep their places at the top.
import type { Folder } from "../data/account";

/** The server's `sortOrder` for a folder without a role. Equal ones are sorted by name. */
export const UNARRANGED = 10;

/** Offline copies of earlier releases lack the property. */
export const orderOf = (folder: Folder): number => folder.sortOrder ?? UNARRANGED;

export const siblingsIn = (all: Folder[], parentId: string | null): Folder[] =>
  all.filter((one) => one.parentId === parentId && !one.role);

export function mayArrange(all: Folder[], folder: Folder): boolean {
  const siblings = siblingsIn(all, folder.parentId);
  return !folder.role && siblings.length > 1 && siblings.every((one) => one.myRights.mayRename);
}

/** Returns the `sortOrder` that puts a new folder after its siblings, if they have been arranged. */
export function orderOfNew(all: Folder[], parentId: string | null): number | undefined {
  const last = Math.max(...siblingsIn(all, parentId).map(orderOf));
  return last > UNARRANGED ? last + 1 : undefined;
}

/** Returns the patches that store an order. `byName` is stored as no order, so that it applies to new folders. */
export function orderPatches(
  wanted: Folder[],
  byName: Folder[],
): [id: string, patch: { sortOrder: number }][] {
  const isByName = wanted.every((folder, at) => folder.id === byName[at].id);
  return wanted.flatMap((folder, at) => {
    const sortOrder = isByName ? UNARRANGED : UNARRANGED + 1 + at;
    return sortOrder === orderOf(folder) ? [] : [[folder.id, { sortOrder }]];
  });
}
