// Interprets the text in a folder picker as the path of a new folder.
import type { Folder } from "../data/account";

export interface NewFolder {
  /** The levels that do not exist yet, from the outermost to the new folder itself. */
  names: string[];
  parent?: Folder;
}

/** Returns nothing if the folder exists, a level has no name, or the user may not create it. */
export function newFolderAt(
  text: string,
  existing: { folder: Folder; path: string }[],
  mayCreateAtTop: boolean,
): NewFolder | undefined {
  const find = (names: string[]) =>
    existing.find(({ path }) => path.toLowerCase() === names.join("/").toLowerCase())?.folder;
  const names = text.split("/").map((name) => name.trim());
  if (names.includes("") || find(names)) return undefined;
  for (let depth = names.length - 1; depth > 0; depth--) {
    const parent = find(names.slice(0, depth));
    if (!parent) continue;
    return parent.myRights.mayCreateChild ? { names: names.slice(depth), parent } : undefined;
  }
  return mayCreateAtTop ? { names } : undefined;
}
