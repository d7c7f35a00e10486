// Tells the user that a new subfolder will be shared.
import { Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { t } from "../../../shared/language";
import { call, type Got } from "../../jmap/client";
import type { Account, Folder } from "../data/account";
import { folderName } from "../words";

async function loadSharees(account: Account, folder: Folder): Promise<string[]> {
  const { list } = await call<Got<{ shareWith: object | null }>>("Mailbox/get", {
    accountId: account.id,
    ids: [folder.id],
    properties: ["shareWith"],
  });
  const ids = Object.keys(list[0]?.shareWith ?? {});
  if (ids.length === 0) return [];
  const found = await call<Got<{ id: string; name: string }>>("Principal/get", {
    ids,
    properties: ["name"],
  });
  return ids.map((id) => found.list.find((one) => one.id === id)?.name ?? t("Unknown"));
}

export function InheritedShares({
  account,
  parent,
}: {
  account: Account;
  parent: Folder;
}): ReactNode {
  const { data: names = [] } = useQuery({
    queryKey: ["folder-sharees", account.id, parent.id],
    queryFn: () => loadSharees(account, parent),
    gcTime: 0,
  });
  if (names.length === 0) return null;
  return (
    <Text size="sm" role="status">
      {t("Like “{name}”, the new folder is shared with {names}.", {
        name: folderName(parent),
        names: names.join(", "),
      })}
    </Text>
  );
}
