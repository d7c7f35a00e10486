import { useQuery } from "@tanstack/react-query";

import { api } from "../shared/api/client";
import { plural, t } from "../shared/language";
import { ownAccount } from "./jmap/client";

/** How long the user's mail stays. */
export const useKeeping = () => useQuery({ queryKey: ["own-keeping"], queryFn: () => api("get", "/session/keeping") }).data;

/** Whether what is about to be deleted can be got back. Says nothing as long as that is not known. */
export function Recoverable({ accountId }: { accountId: string }) {
  const days = useKeeping()?.bin;
  // The recovery page and the retention period apply only to the user's own mailbox.
  if (accountId !== ownAccount()) return t("You cannot recover items from this mailbox yourself. Its owner or an administrator may be able to.");
  if (days == null) return null;
  return days > 0 ? plural(days, "Deleted items can be recovered for {n} day.", "Deleted items can be recovered for {n} days.") : t("This cannot be undone.");
}
