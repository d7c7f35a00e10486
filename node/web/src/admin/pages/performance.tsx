// The history of processor, memory and disk use, and of connections, for each node.

import { Alert, Button, Group, Select, SimpleGrid } from "@mantine/core";
import { type ReactElement, useState } from "react";

import type { Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { useDownload } from "../parts/download";
import {
  CONNECTIONS,
  MACHINE_METRICS,
  MetricChart,
  type Period,
  usePerformance,
} from "../parts/performance";
import { Panel } from "./dashboard/panel";

const PERIODS: { value: Period; label: string }[] = [
  { value: "hour", label: t("1 hour") },
  { value: "day", label: t("24 hours") },
  { value: "week", label: t("7 days") },
  { value: "month", label: t("30 days") },
  { value: "year", label: t("1 year") },
];

export function PerformancePage(): ReactElement {
  const [period, setPeriod] = useState<Period>("hour");
  const history = usePerformance(period);
  const download = useDownload();
  const actions = (
    <Group gap="xs">
      <Select
        aria-label={t("Period")}
        w={140}
        data={PERIODS}
        value={period}
        onChange={(value) => setPeriod(value as Period)}
        allowDeselect={false}
      />
      <Button
        variant="default"
        loading={download.isPending}
        onClick={() => download.mutate(`/performance/export?period=${period}`)}
      >
        {t("Export as CSV")}
      </Button>
    </Group>
  );
  return (
    <Page
      title={t("Performance")}
      about={t(
        "The charts show averages for each node. A gap means that the node was not running.",
      )}
      actions={actions}
    >
      <ProblemAlert error={download.error} />
      <Loaded query={history}>
        {({ nodes, silent }) => (
          <>
            {silent.length > 0 && (
              <Alert color="orange">
                {t("Unreachable: {hosts}", { hosts: silent.join(", ") })}
              </Alert>
            )}
            {nodes.map((node) => (
              <NodeCharts key={node.host} node={node} />
            ))}
          </>
        )}
      </Loaded>
    </Page>
  );
}

function NodeCharts({ node }: { node: Schemas["NodePerformance"] }): ReactElement {
  return (
    <Panel title={node.host}>
      {node.error ? (
        <Alert color="red">{t("The history cannot be read: {error}", { error: node.error })}</Alert>
      ) : (
        <SimpleGrid cols={{ base: 1, md: 2 }} spacing="xl">
          {[...MACHINE_METRICS, CONNECTIONS].map((metric) => (
            <MetricChart key={metric.title} metric={metric} points={node.points} height={170} />
          ))}
        </SimpleGrid>
      )}
    </Panel>
  );
}
