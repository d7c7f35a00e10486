// A bar chart of daily message counts, with the same numbers as a table.

import { Box, ColorSwatch, Group, Stack, Table, Text } from "@mantine/core";
import { useElementSize } from "@mantine/hooks";
import { useState } from "react";

import type { Schemas } from "../../shared/api/client";
import { locale, t } from "../../shared/language";

export interface Series {
  label: string;
  counts: Schemas["MailCount"][];
}

interface ChartProps {
  title: string;
  days: number;
  series: Series[];
  height?: number;
}

/** One day, with a value for each series. The server counts days in UTC since the Unix epoch. */
interface Row {
  day: number;
  values: number[];
}

const DAY = 86_400_000;
export const COLORS = ["var(--mantine-color-anchor)", "var(--mantine-color-orange-7)"];
export const MARGIN = { top: 8, right: 8, bottom: 22, left: 48 };
/** The width in pixels that a date label needs. */
const LABEL_WIDTH = 72;

const formatDay = (day: number, year?: "numeric") => new Date(day * DAY).toLocaleDateString(locale, { day: "numeric", month: "short", year, timeZone: "UTC" });
const formatCount = (count: number) => count.toLocaleString(locale);

export const totalMessages = (counts: Schemas["MailCount"][]) => counts.reduce((sum, count) => sum + (count.messages ?? 0), 0);

function dailyRows(days: number, series: Series[]): Row[] {
  const first = Math.floor(Date.now() / DAY) - days + 1;
  const byDay = series.map(({ counts }) => new Map(counts.map((count) => [count.day, count.messages ?? 0])));
  return Array.from({ length: days }, (_, index) => ({ day: first + index, values: byDay.map((counts) => counts.get(first + index) ?? 0) }));
}

/** Returns up to five round, whole values from 0 to at least `peak`. */
export function axisTicks(peak: number): number[] {
  const magnitude = 10 ** Math.floor(Math.log10(Math.max(1, peak / 4)));
  const step = magnitude * ([1, 2, 5].find((factor) => factor * magnitude * 4 >= peak) ?? 10);
  return Array.from({ length: Math.ceil(peak / step) + 1 }, (_, index) => index * step);
}

export function DayChart({ title, days, series, height = 150 }: ChartProps) {
  const rows = dailyRows(days, series);
  const peak = Math.max(...rows.flatMap((row) => row.values));
  if (peak === 0) return <Text size="sm" c="dimmed">{t("There were no messages in this period.")}</Text>;
  return (
    <Stack gap="xs">
      <Bars title={title} rows={rows} series={series} peak={peak} height={height} />
      {series.length > 1 ? <Legend series={series} /> : <Text size="sm" c="dimmed">{t("Peak: {count} per day", { count: peak })}</Text>}
      <DataTable title={title} rows={rows} series={series} />
    </Stack>
  );
}

function Bars({ title, rows, series, peak, height }: { title: string; rows: Row[]; series: Series[]; peak: number; height: number }) {
  const { ref, width } = useElementSize();
  const ticks = axisTicks(peak);
  const slot = Math.max(0, width - MARGIN.left - MARGIN.right) / rows.length;
  const barWidth = (slot * 0.8) / series.length;
  const x = (index: number) => MARGIN.left + index * slot;
  const y = (value: number) => MARGIN.top + (1 - value / Math.max(...ticks)) * (height - MARGIN.top - MARGIN.bottom);
  // Labels are counted back from today, so that today always has one.
  const hasLabel = (index: number) => (rows.length - 1 - index) % Math.ceil(LABEL_WIDTH / slot) === 0;
  const total = totalMessages(series.flatMap(({ counts }) => counts));
  return (
    <div ref={ref}>
      <svg width="100%" height={height} display="block" fontSize={11} fill="var(--mantine-color-dimmed)" role="img"
        aria-label={t("{title}: {total} in {days} days, peak of {peak} per day", { title, total, days: rows.length, peak })}>
        {ticks.map((tick) => (
          <g key={tick}>
            <line x1={MARGIN.left} x2={x(rows.length)} y1={y(tick)} y2={y(tick)} stroke="var(--mantine-color-default-border)" strokeOpacity={tick === 0 ? 1 : 0.5} />
            <text x={MARGIN.left - 6} y={y(tick)} textAnchor="end" dominantBaseline="middle">{formatCount(tick)}</text>
          </g>
        ))}
        {rows.map(({ day, values }, index) => (
          <g key={day}>
            {values.map((value, at) => value > 0 && (
              <rect key={series[at].label} x={x(index + 0.1) + at * barWidth} y={y(value)} width={Math.max(1, barWidth)} height={y(0) - y(value)} fill={COLORS[at]}>
                <title>{`${formatDay(day, "numeric")} – ${series[at].label}: ${formatCount(value)}`}</title>
              </rect>
            ))}
            {hasLabel(index) && (
              <>
                <line x1={x(index + 0.5)} x2={x(index + 0.5)} y1={y(0)} y2={y(0) + 4} stroke="var(--mantine-color-dimmed)" />
                <text x={Math.min(x(index + 0.5), width - 22)} y={height - 4} textAnchor="middle">{formatDay(day)}</text>
              </>
            )}
          </g>
        ))}
      </svg>
    </div>
  );
}

function Legend({ series }: { series: Series[] }) {
  return (
    <Group gap="md">
      {series.map(({ label, counts }, at) => (
        <Group key={label} gap={6} wrap="nowrap">
          <ColorSwatch color={COLORS[at]} size={12} withShadow={false} />
          <Text size="sm">{label}: <b className="number">{formatCount(totalMessages(counts))}</b></Text>
        </Group>
      ))}
    </Group>
  );
}

function DataTable({ title, rows, series }: { title: string; rows: Row[]; series: Series[] }) {
  const [opened, setOpened] = useState(false);
  return (
    <details onToggle={(event) => setOpened(event.currentTarget.open)}>
      <Box component="summary" fz="sm" py={2} c="var(--mantine-color-anchor)" className="clickable">{t("Show as table")}</Box>
      {opened && (
        <Table aria-label={title} className="number">
          <Table.Thead>
            <Table.Tr><Table.Th>{t("Day (UTC)")}</Table.Th>{series.map(({ label }) => <Table.Th key={label} ta="end">{label}</Table.Th>)}</Table.Tr>
          </Table.Thead>
          <Table.Tbody>
            {[...rows].reverse().map(({ day, values }) => (
              <Table.Tr key={day}>
                <Table.Th scope="row" fw="normal">{formatDay(day, "numeric")}</Table.Th>
                {series.map(({ label }, at) => <Table.Td key={label} ta="end">{formatCount(values[at])}</Table.Td>)}
              </Table.Tr>
            ))}
          </Table.Tbody>
        </Table>
      )}
    </details>
  );
}
