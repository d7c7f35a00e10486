// Names the delegate who sent a message in the name of the mailbox's owner.
import "./team.css";

import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { t } from "../../shared/language";
import type { Address } from "../compose/open";
import type { Email } from "../inbox/data/account";
import { nameOf } from "../inbox/words";
import { call, type Got } from "../jmap/client";

async function loadSender(accountId: string, emailId: string): Promise<Address | null> {
  const request = { accountId, ids: [emailId], properties: ["sender"] };
  const { list } = await call<Got<{ sender: Address[] | null }>>("Email/get", request);
  return list[0]?.sender?.[0] ?? null;
}

export function Delegate({ accountId, email }: { accountId: string; email: Email }): ReactNode {
  const { data: sender } = useQuery({
    queryKey: ["sender", accountId, email.id],
    queryFn: () => loadSender(accountId, email.id),
    staleTime: Infinity,
  });
  if (!sender || sender.email.toLowerCase() === email.from?.[0]?.email.toLowerCase()) return null;
  return <bdi className="team-author">{t("Written by {name}", { name: nameOf(sender) })}</bdi>;
}
