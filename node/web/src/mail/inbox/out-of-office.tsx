import { useQuery } from "@tanstack/react-query";

import { t } from "../../shared/language";
import { call, type Got, set } from "../jmap/client";
import { useNews } from "../jmap/news";
import { useManagesMailbox } from "../jmap/session";
import { complain } from "../notices";
import { queries } from "../queries";
import { focusContent } from "../shell/focus";
import type { Account } from "./data/account";
import { useMailboxName } from "./mailboxes";
import { longTime } from "./words";

/** RFC 8621 §8. */
interface VacationResponse { isEnabled: boolean; fromDate: string | null; toDate: string | null }

const load = (accountId: string) => call<Got<VacationResponse>>("VacationResponse/get", { accountId, ids: null, properties: ["isEnabled", "fromDate", "toDate"] });

/** Reminds the user that automatic replies are being sent. */
export function OutOfOfficeBanner({ account }: { account: Account }) {
  const accountId = account.id;
  const enabled = useManagesMailbox(accountId);
  const mailbox = useMailboxName(account);
  const { data, refetch } = useQuery({ queryKey: ["vacation-response", accountId], queryFn: () => load(accountId), staleTime: 0, enabled });
  useNews(["VacationResponse"], () => void queries.invalidateQueries({ queryKey: ["vacation-response"] }));
  const reply = data?.list[0];
  const end = reply?.toDate ? Date.parse(reply.toDate) : Infinity;
  if (!enabled || !reply?.isEnabled || (reply.fromDate && Date.parse(reply.fromDate) > Date.now()) || end <= Date.now()) return null;
  const turnOff = async () => {
    await set("VacationResponse", { accountId, update: { singleton: { isEnabled: false } } });
    // The settings page would otherwise show its cached copy, in which the reply is still enabled.
    queries.removeQueries({ queryKey: ["own-rules"] });
    focusContent();
    await refetch();
  };
  const date = reply.toDate && longTime(reply.toDate);
  return (
    <p className="mail-banner" role="status">
      <span>
        {mailbox && <><bdi>{mailbox}</bdi>: </>}
        {date ? t("Automatic replies are on until {date}.", { date }) : t("Automatic replies are on.")}
      </span>
      <button type="button" onClick={() => void turnOff().catch(complain)}>{t("Turn off")}</button>
    </p>
  );
}
