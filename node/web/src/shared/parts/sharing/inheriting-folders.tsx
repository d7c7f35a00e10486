// Names the subfolders that a new share of a mail folder also opens.
import { Text } from "@mantine/core";
import type { ReactNode } from "react";

import type { Schemas } from "../../api/client";
import { t } from "../../language";
import { type Home, useMailFolders } from "./home";

type Folder = Schemas["MailFolderView"];

/** `all` is sorted by name, so each folder follows its parent. */
function inheritingFrom(root: Folder, all: Folder[]): string[] {
  const names = new Set([root.name]);
  for (const { name, inherits } of all) {
    if (inherits && names.has(name.slice(0, name.lastIndexOf("/")))) names.add(name);
  }
  return [...names].slice(1);
}

/** `isRoot` selects the folder that is being shared. */
export function InheritingFolders({
  home,
  isRoot,
}: {
  home: Home;
  isRoot: (folder: Folder) => boolean;
}): ReactNode {
  const all = useMailFolders(home).data?.items ?? [];
  const root = all.find(isRoot);
  const names = root ? inheritingFrom(root, all) : [];
  if (names.length === 0) return null;
  return (
    <Text size="sm" className="wrap">
      {t("These subfolders inherit the permissions: {names}", { names: names.join(", ") })}
    </Text>
  );
}
