// Lists the unread messages that have returned from the Snoozed folder. They keep their date, so their rows can be far down the inbox.
import "./returned.css";

import { useQuery } from "@tanstack/react-query";
import { type ReactNode, useEffect } from "react";

import { t } from "../../../shared/language";
import { call, type Queried } from "../../jmap/client";
import { queries } from "../../queries";
import { Icon } from "../../shell/icon";
import { type Account, folderOf, isUnread } from "../data/account";
import { BLOCK, needHeaders } from "../data/headers";
import { caughtUp } from "../data/queue";
import { go, type Place } from "../place";
import { nameOf, subjectOf } from "../words";

async function findReturned(account: Account, inbox: string): Promise<string[]> {
  const filter = { inMailbox: inbox, hasKeyword: "$new", notKeyword: "$seen" };
  // With `calculateTotal`, the server updates a cached result instead of scanning the folder again.
  const { ids } = await call<Queried>("Email/query", { accountId: account.id, filter, collapseThreads: true, limit: BLOCK, calculateTotal: true });
  await needHeaders(account, ids);
  return ids;
}

export default function Returned({ account, inbox, here }: { account: Account; inbox: string; here: Place }): ReactNode {
  const { data: ids = [] } = useQuery({ queryKey: ["returned", account.id, inbox], queryFn: () => findReturned(account, inbox), staleTime: 0 });
  useEffect(() => caughtUp.subscribe(() => void queries.invalidateQueries({ queryKey: ["returned"] })), []);
  const emails = ids.flatMap((id) => account.email(id) ?? []).filter((email) => isUnread(email) && folderOf(email) === inbox);
  return emails.length > 0 && (
    <div className="mail-returned" role="group" aria-label={t("Returned from snooze")}>
      <p aria-hidden><Icon name="clock" size={15} />{t("Returned from snooze")}</p>
      {emails.map((email) => (
        <button key={email.id} type="button" onClick={() => go({ ...here, emailId: email.id })}><b><bdi>{nameOf(email.from?.[0])}</bdi></b> <bdi>{subjectOf(email)}</bdi></button>
      ))}
    </div>
  );
}
