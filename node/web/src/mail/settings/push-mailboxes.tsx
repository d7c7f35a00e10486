// Chooses the shared and delegated mailboxes whose new mail Web Push announces.
import { Checkbox, Stack } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { t } from "../../shared/language";
import { useOwnerNames } from "../groupware/owners";
import { call, type Queried } from "../jmap/client";
import { accountsOffering, useJmapSession } from "../jmap/session";
import { pushKey } from "../offline/push";
import { preferItem, usePreferences } from "../preferences";

/** Omits the accounts that share only other folders. One that cannot be read now is kept. */
async function withVisibleInbox(accountIds: string[]): Promise<string[]> {
  const visible: string[] = [];
  for (const accountId of accountIds) {
    const request = { accountId, filter: { role: "inbox" } };
    const found = await call<Queried>("Mailbox/query", request).catch(() => undefined);
    if (found?.ids.length !== 0) visible.push(accountId);
  }
  return visible;
}

export function PushMailboxes(): ReactNode {
  const { notifyNewMail, pushMailboxes } = usePreferences();
  const session = useJmapSession();
  const offered =
    session && notifyNewMail && pushKey(session)
      ? accountsOffering(session, "mayPushNewEmail")
      : [];
  const { data: ids = [] } = useQuery({
    queryKey: ["push mailboxes", offered],
    queryFn: () => withVisibleInbox(offered),
  });
  const names = useOwnerNames(ids);
  if (ids.length === 0) return null;
  const choose = (chosen: string[]): void => {
    const toggled = ids.find((id) => chosen.includes(id) !== pushMailboxes.includes(id));
    if (toggled) void preferItem("pushMailboxes", toggled, chosen.includes(toggled));
  };
  return (
    <Checkbox.Group
      ms={50}
      label={t("Also notify me of new mail in")}
      value={pushMailboxes.filter((id) => ids.includes(id))}
      onChange={choose}
    >
      <Stack gap="xs" mt="xs">
        {ids.map((id) => (
          <Checkbox key={id} value={id} label={names?.[id] ?? session?.accounts[id].name} />
        ))}
      </Stack>
    </Checkbox.Group>
  );
}
