// Interprets the text in a folder picker as the path of a new folder.
import type { Folder } from "../data/account";

export interface NewFolder {
  name: string;
  parent?: Folder;
}

/** Returns nothing if the folder exists, its parent does not, or the user may not create it. */
export function newFolderAt(
  text: string,
  existing: { folder: Folder; path: string }[],
  mayCreateAtTop: boolean,
): NewFolder | undefined {
  const find = (names: string[]) =>
    existing.find(({ path }) => path.toLowerCase() === names.join("/").toLowerCase())?.folder;
  const names = text.split("/").map((name) => name.trim());
  const name = names.at(-1);
  if (!name || find(names)) return undefined;
  if (names.length === 1) return mayCreateAtTop ? { name } : undefined;
  const parent = find(names.slice(0, -1));
  return parent?.myRights.mayCreateChild ? { name, parent } : undefined;
}
