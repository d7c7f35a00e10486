// Names the member who sent a message from the address of a shared mailbox.
import "./team.css";

import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { t } from "../../shared/language";
import type { Email } from "../inbox/data/account";
import { conversationQuery } from "./conversation";

export function Author({ accountId, email }: { accountId: string; email: Email }): ReactNode {
  // The bar of the open conversation loads the record.
  const { data } = useQuery({ ...conversationQuery(accountId, email.threadId), enabled: false });
  const name = data?.authors[email.id]?.name;
  return name && <bdi className="team-author">{t("Written by {name}", { name })}</bdi>;
}
