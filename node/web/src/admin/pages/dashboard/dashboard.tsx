import { SimpleGrid, Stack, Text } from "@mantine/core";

import type { Schemas } from "../../../shared/api/client";
import { span } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Loaded } from "../../../shared/parts/feedback";
import { MACHINE_METRICS, MetricChart, usePerformance } from "../../parts/performance";
import { Cards } from "./cards";
import { Checklist, Health } from "./health";
import { FullestMailboxes } from "./mailboxes";
import { Panel } from "./panel";
import { useStatus } from "./queries";
import { Traffic } from "./traffic";

export function Dashboard() {
  const query = useStatus();
  return (
    <Loaded query={query}>
      {(status) => (
        <Stack>
          <Health status={status} isStale={query.isError} />
          <Checklist status={status} />
          {!query.isError && <Cards status={status} />}
          <SimpleGrid cols={{ base: 1, md: 2 }}>
            <Traffic />
            <FullestMailboxes />
          </SimpleGrid>
          <ThisNode status={status} />
        </Stack>
      )}
    </Loaded>
  );
}

function ThisNode({ status }: { status: Schemas["NodeStatusView"] }) {
  const facts = [[t("Host name"), status.host], [t("Version"), status.version], [t("Uptime"), span(status.now - status.started)]];
  const points = usePerformance("hour").data?.nodes[0]?.points ?? [];
  return (
    <Panel title={t("This node")} link={{ to: "/performance", label: t("Performance history") }}>
      <SimpleGrid cols={{ base: 1, xs: 3 }}>
        {facts.map(([label, value]) => <div key={label}><Text size="sm" c="dimmed">{label}</Text><Text className="wrap">{value}</Text></div>)}
      </SimpleGrid>
      {points.length > 0 && (
        <SimpleGrid cols={{ base: 1, md: 3 }}>
          {MACHINE_METRICS.map((metric) => <MetricChart key={metric.title} metric={metric} points={points} height={120} />)}
        </SimpleGrid>
      )}
    </Panel>
  );
}
