// Lets a settings page show a shared or delegated mailbox to which the user has full access.
import { NativeSelect } from "@mantine/core";
import { useLocation } from "@tanstack/react-router";
import type { ReactNode } from "react";

import { t } from "../../shared/language";
import type { Home } from "../../shared/parts/sharing/home";
import { useOwnerNames } from "../groupware/owners";
import { managedAccounts, ownAccount, useJmapSession } from "../jmap/session";
import { history } from "../shell/address";
import { chosenAccount, homeOf } from "./mailbox-choice";
import { settingsAddress } from "./open";

function useChosenAccount(): string {
  return chosenAccount(useLocation().searchStr, ownAccount());
}

export function useChosenHome(): Home {
  return homeOf(useChosenAccount(), ownAccount());
}

/** `fallback` is shown if the user has no mailbox to choose. */
export function MailboxSelect({ fallback }: { fallback?: ReactNode }): ReactNode {
  const { pathname } = useLocation();
  const chosen = useChosenAccount();
  const session = useJmapSession();
  // A mailbox to which access has ended stays selected, so that its error does not seem to concern the user's own.
  const ids = [...new Set([...managedAccounts(session), chosen])];
  const names = useOwnerNames(ids);
  if (!session) return null;
  if (ids.length === 1) return fallback;
  const labelOf = (id: string): string => {
    if (id === ownAccount()) return t("My mailbox");
    const address = session.accounts[id]?.name;
    if (!address) return t("Unavailable mailbox");
    return names?.[id] ? `${names[id]} (${address})` : address;
  };
  return (
    <NativeSelect
      label={t("Mailbox")}
      maw={420}
      value={chosen}
      data={ids.map((id) => ({ value: id, label: labelOf(id) }))}
      onChange={({ target }) => history.push(settingsAddress(pathname, target.value))}
    />
  );
}
