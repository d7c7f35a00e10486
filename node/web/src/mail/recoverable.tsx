import { useQuery } from "@tanstack/react-query";

import { api, request, type Schemas } from "../shared/api/client";
import { plural, t } from "../shared/language";
import { ownAccount, useManagesMailbox } from "./jmap/session";
import { homeOf } from "./settings/mailbox-choice";

/** How long the user's mail stays. */
export const useKeeping = () => useQuery({ queryKey: ["own-keeping"], queryFn: () => api("get", "/session/retention") }).data;

/** Whether what is about to be deleted can be got back. Says nothing as long as that is not known. */
export function Recoverable({ accountId }: { accountId: string }) {
  const isOwn = accountId === ownAccount();
  const mayRecover = useManagesMailbox(accountId);
  const ownDays = useKeeping()?.bin;
  // Each mailbox can have its own retention period.
  const { data: other } = useQuery({
    queryKey: ["recovery-days", accountId], enabled: mayRecover && !isOwn, gcTime: 0,
    queryFn: () => request<Schemas["RecoverableFolderList"]>("get", `${homeOf(accountId, ownAccount())}/recoverable-items/folders`),
  });
  const days = isOwn ? ownDays : other?.days;
  if (!mayRecover) return t("You cannot recover items from this mailbox yourself. Its owner or an administrator may be able to.");
  if (days == null) return null;
  return days > 0 ? plural(days, "Deleted items can be recovered for {n} day.", "Deleted items can be recovered for {n} days.") : t("This cannot be undone.");
}
