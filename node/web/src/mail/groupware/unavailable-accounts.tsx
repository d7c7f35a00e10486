// Names the accounts whose shared folders cannot be listed, so that they do not seem to be deleted.

import { Text } from "@mantine/core";
import { skipToken, useQuery } from "@tanstack/react-query";

import { t } from "../../shared/language";
import { useJmapSession } from "../jmap/session";
import { type FolderType, unavailableKey } from "./folders";

export function UnavailableAccounts({ type }: { type: FolderType }) {
  const session = useJmapSession();
  const { data = [] } = useQuery<string[]>({ queryKey: unavailableKey(type), queryFn: skipToken });
  const names = data.flatMap((id) => session?.accounts[id]?.name ?? []).join(", ");
  if (!names) return null;
  return (
    <Text size="sm" c="dimmed" p="xs" className="wrap">
      {t("The items shared by {names} are temporarily unavailable.", { names })}
    </Text>
  );
}
