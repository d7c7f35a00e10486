import { Alert } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { useQuery } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api } from "../../../shared/api/client";
import { t } from "../../../shared/language";

/** Warns instead of refusing, because the archive also has mail of addresses that no longer exist. */
export function HoldWarnings(props: { address: string }): ReactElement | null {
  const [address] = useDebouncedValue(props.address.trim().toLowerCase(), 300);
  const holds = useQuery({
    queryKey: ["archive", "holds"],
    queryFn: () => api("get", "/archive/holds"),
  });
  const { data: found } = useQuery({
    queryKey: ["resolve", address],
    queryFn: () => api("get", "/resolve", { query: { address } }),
    enabled: /.@./.test(address),
    retry: false,
  });
  const isUnknown = found?.local_domain && !found.accepted && found.removed_users.length === 0;
  const isHeld = holds.data?.some((hold) => (hold.address ?? "*") === address);
  if (!isUnknown && !isHeld) return null;
  return (
    <Alert color="yellow" variant="light" role="status">
      {isUnknown && (
        <div>{t("No mailbox has this address. The hold would keep only archived mail.")}</div>
      )}
      {isHeld && <div>{t("This address already has a legal hold.")}</div>}
    </Alert>
  );
}
