import { useQuery } from "@tanstack/react-query";

import { t } from "../../shared/language";
import { call, type Got, set } from "../jmap/client";
import { useNews } from "../jmap/news";
import { complain } from "../notices";
import { queries } from "../queries";
import { focusContent } from "../shell/focus";
import { longTime } from "./words";

/** RFC 8621 §8. */
interface VacationResponse { isEnabled: boolean; fromDate: string | null; toDate: string | null }

const load = () => call<Got<VacationResponse>>("VacationResponse/get", { ids: null, properties: ["isEnabled", "fromDate", "toDate"] });

/** Reminds the user that automatic replies are being sent. */
export function OutOfOfficeBanner() {
  const { data, refetch } = useQuery({ queryKey: ["vacation-response"], queryFn: load, staleTime: 0 });
  useNews(["VacationResponse"], () => void queries.invalidateQueries({ queryKey: ["vacation-response"] }));
  const reply = data?.list[0];
  const end = reply?.toDate ? Date.parse(reply.toDate) : Infinity;
  if (!reply?.isEnabled || (reply.fromDate && Date.parse(reply.fromDate) > Date.now()) || end <= Date.now()) return null;
  const turnOff = async () => {
    await set("VacationResponse", { update: { singleton: { isEnabled: false } } });
    // The settings page would otherwise show its cached copy, in which the reply is still enabled.
    queries.removeQueries({ queryKey: ["own-rules"] });
    focusContent();
    await refetch();
  };
  const date = reply.toDate && longTime(reply.toDate);
  return (
    <p className="mail-banner" role="status">
      {date ? t("Automatic replies are on until {date}.", { date }) : t("Automatic replies are on.")}
      <button type="button" onClick={() => void turnOff().catch(complain)}>{t("Turn off")}</button>
    </p>
  );
}
