// The groups to which contacts belong.
import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { locale, t } from "../../shared/language";
import { findAll, FRESH } from "../groupware/records";
import { CARD, type Card, nameOfCard } from "./cards";

export async function groupsOf(accountId: string, { uid }: Card): Promise<Card[]> {
  return uid
    ? findAll<Card>(CARD, accountId, { filter: { hasMember: uid } }, { properties: ["name"] })
    : [];
}

/** Names the groups that lose a contact when it is deleted. */
export function GroupsLeft({ accountId, card }: { accountId: string; card: Card }): ReactNode {
  const { data } = useQuery({
    queryKey: [CARD, "groups", accountId, card.uid],
    queryFn: () => groupsOf(accountId, card),
    ...FRESH,
  });
  if (!data?.length) return null;
  return t("The contact leaves these groups: {groups}.", {
    groups: new Intl.ListFormat(locale).format(data.map(nameOfCard)),
  });
}
