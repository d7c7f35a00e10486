// The charts of a node's performance history, for their own page and for the dashboard.

import { Group, Stack, Text } from "@mantine/core";
import { useQuery, type UseQueryResult } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { bytes } from "../../shared/format";
import { locale, t } from "../../shared/language";
import { TimeChart } from "./time-chart";

export type Period = "hour" | "day" | "week" | "month" | "year";
type Point = Schemas["PerformancePoint"];

interface Metric {
  title: string;
  value: (point: Point) => number | null;
  format: (value: number) => string;
  ticks?: number[];
  /** Describes the newest point, if its value alone says too little. */
  describe?: (point: Point) => string;
}

const REFRESH_MS = 30_000;
const PERCENT = {
  format: (value: number): string =>
    (value / 100).toLocaleString(locale, { style: "percent", maximumFractionDigits: 1 }),
  ticks: [0, 25, 50, 75, 100],
};

function space(title: string, kind: "memory" | "disk"): Metric {
  const used = (point: Point): number => point[`${kind}_used_bytes`] ?? 0;
  const total = (point: Point): number => point[`${kind}_total_bytes`] ?? 0;
  return {
    ...PERCENT,
    title,
    value: (point) => (total(point) > 0 ? (100 * used(point)) / total(point) : null),
    describe: (point) =>
      t("{used} of {total}", { used: bytes(used(point)), total: bytes(total(point)) }),
  };
}

export const MACHINE_METRICS: Metric[] = [
  { ...PERCENT, title: t("Processor"), value: (point) => point.processor_percent ?? null },
  space(t("Memory|RAM"), "memory"),
  space(t("Data disk"), "disk"),
];

export const CONNECTIONS: Metric = {
  title: t("Connections (without HTTP)"),
  value: (point) => point.connections ?? null,
  format: (value) => value.toLocaleString(locale, { maximumFractionDigits: 1 }),
};

export function usePerformance(period: Period): UseQueryResult<Schemas["PerformanceHistory"]> {
  return useQuery({
    queryKey: ["performance", period],
    queryFn: () => api("get", "/performance", { query: { period } }),
    refetchInterval: REFRESH_MS,
  });
}

export function MetricChart({
  metric,
  points,
  height,
}: {
  metric: Metric;
  points: Point[];
  height: number;
}): ReactElement {
  // The current interval may have no sample yet.
  const newest = points
    .slice(-2)
    .reverse()
    .find((point) => metric.value(point) !== null);
  return (
    <Stack gap={4} miw={0}>
      <Group justify="space-between" gap="xs">
        <Text fw={600}>{metric.title}</Text>
        {newest && (
          <Text size="sm" className="number">
            {metric.describe?.(newest) ?? metric.format(metric.value(newest) ?? 0)}
          </Text>
        )}
      </Group>
      <TimeChart
        title={metric.title}
        points={points.map((point) => ({ at: point.at, value: metric.value(point) }))}
        format={metric.format}
        ticks={metric.ticks}
        height={height}
      />
    </Stack>
  );
}
