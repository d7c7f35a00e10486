import { Text } from "@mantine/core";

import { t } from "../../../shared/language";
import { Loaded } from "../../../shared/parts/feedback";
import { DayChart } from "../../parts/day-chart";
import { Panel } from "./panel";
import { useMailCounts } from "./queries";

const DAYS = 14;
const EVENTS = [["accepted", t("Accepted|messages")], ["sent", t("Sent to other servers")]];

export function Traffic() {
  const counts = useMailCounts(DAYS);
  const title = t("Mail in the last {n} days", { n: DAYS });
  return (
    <Panel title={title} link={{ to: "/figures", label: t("More statistics") }}>
      <Loaded query={counts}>
        {({ items }) => <DayChart title={title} days={DAYS} height={190} series={EVENTS.map(([what, label]) => ({ label, counts: items.filter((count) => count.what === what) }))} />}
      </Loaded>
      <MissingCounts hosts={counts.data?.silent} />
    </Panel>
  );
}

/** Each node counts its own mail, so the totals lack the mail of nodes that failed or did not respond. */
export function MissingCounts({ hosts = [] }: { hosts: string[] | undefined }) {
  return hosts.length > 0 && <Text size="sm" c="dimmed">{t("The numbers do not include these nodes: {hosts}", { hosts: hosts.join(", ") })}</Text>;
}
