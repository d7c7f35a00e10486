// An area chart of values at regular intervals. Intervals without a value stay empty.

import { Text } from "@mantine/core";
import { useElementSize } from "@mantine/hooks";
import { type PointerEvent, type ReactElement, useState } from "react";

import { when } from "../../shared/format";
import { locale, t } from "../../shared/language";
import { axisTicks, COLORS, MARGIN } from "./day-chart";

export interface TimePoint {
  /** The start of the interval, in milliseconds since the Unix epoch. */
  at: number;
  value: number | null;
}

interface ChartProps {
  title: string;
  points: TimePoint[];
  format: (value: number) => string;
  /** The values on the vertical axis. By default they depend on the peak. */
  ticks?: number[];
  height: number;
}

const DAY = 86_400_000;
const MONTH = 30 * DAY;
/** The width in pixels that a time label needs. */
const LABEL_WIDTH = 64;
/** The distances between time labels, in minutes. */
const LABEL_STEPS = [
  5, 10, 15, 30, 60, 120, 180, 360, 720, 1440, 2880, 10_080, 20_160, 43_200, 86_400, 172_800,
];

/** Returns the runs of consecutive values as pairs of index and value. */
function runs(points: TimePoint[]): [number, number][][] {
  const all: [number, number][][] = [];
  points.forEach(({ value }, index) => {
    if (value === null) return;
    if (index === 0 || points[index - 1].value === null) all.push([]);
    all[all.length - 1].push([index, value]);
  });
  return all;
}

/** Numbers the local intervals of length `step`. Long ones follow the calendar months. */
function labelSlot(at: number, step: number): number {
  const date = new Date(at);
  if (step >= MONTH)
    return Math.floor((date.getFullYear() * 12 + date.getMonth()) / (step / MONTH));
  return Math.floor((at - date.getTimezoneOffset() * 60_000) / step);
}

function labelFormat(step: number): Intl.DateTimeFormatOptions {
  if (step >= MONTH) return { month: "short" };
  return step >= DAY ? { day: "numeric", month: "short" } : { hour: "numeric", minute: "2-digit" };
}

/** Returns the labels of round local times, each with the index of its point. */
function timeLabels(points: TimePoint[], width: number): [number, string][] {
  const span = points[points.length - 1].at - points[0].at;
  const step =
    (LABEL_STEPS.find((minutes) => (minutes * 60_000 * width) / span >= LABEL_WIDTH) ?? Infinity) *
    60_000;
  const options = labelFormat(step);
  return points.flatMap(({ at }, index): [number, string][] =>
    index > 0 && labelSlot(at, step) > labelSlot(points[index - 1].at, step)
      ? [[index, new Date(at).toLocaleString(locale, options)]]
      : [],
  );
}

export function TimeChart({
  title,
  points,
  format,
  ticks: fixedTicks,
  height,
}: ChartProps): ReactElement {
  const { ref, width } = useElementSize();
  const [hovered, setHovered] = useState<number | null>(null);
  const values = points.flatMap(({ value }) => value ?? []);
  const peak = Math.max(0, ...values);
  const ticks = fixedTicks ?? axisTicks(Math.max(1, peak));
  const plotWidth = Math.max(1, width - MARGIN.left - MARGIN.right);
  const x = (index: number): number => MARGIN.left + (index * plotWidth) / points.length;
  const y = (value: number): number =>
    MARGIN.top + (1 - value / Math.max(...ticks)) * (height - MARGIN.top - MARGIN.bottom);
  const hover = (event: PointerEvent<SVGSVGElement>): void =>
    setHovered(
      Math.floor(
        ((event.clientX - event.currentTarget.getBoundingClientRect().left - MARGIN.left) *
          points.length) /
          plotWidth,
      ),
    );
  const summary =
    values.length === 0
      ? t("Nothing was measured in this period.")
      : t("Average: {average}, peak: {peak}", {
          average: format(values.reduce((sum, value) => sum + value, 0) / values.length),
          peak: format(peak),
        });
  const point = hovered === null ? undefined : points[hovered];
  return (
    <div ref={ref}>
      <svg
        width="100%"
        height={height}
        display="block"
        fontSize={11}
        fill="var(--mantine-color-dimmed)"
        role="img"
        aria-label={`${title}. ${summary}`}
        onPointerMove={hover}
        onPointerLeave={() => setHovered(null)}
      >
        {ticks.map((tick) => (
          <g key={tick}>
            <line
              x1={MARGIN.left}
              x2={x(points.length)}
              y1={y(tick)}
              y2={y(tick)}
              stroke="var(--mantine-color-default-border)"
              strokeOpacity={tick === 0 ? 1 : 0.5}
            />
            <text x={MARGIN.left - 6} y={y(tick)} textAnchor="end" dominantBaseline="middle">
              {format(tick)}
            </text>
          </g>
        ))}
        {runs(points).map((run) => (
          <Area key={run[0][0]} run={run} x={x} y={y} />
        ))}
        {points.length > 1 &&
          timeLabels(points, plotWidth).map(([index, label]) => (
            <g key={index}>
              <line
                x1={x(index)}
                x2={x(index)}
                y1={y(0)}
                y2={y(0) + 4}
                stroke="var(--mantine-color-dimmed)"
              />
              <text x={Math.min(x(index), width - 24)} y={height - 4} textAnchor="middle">
                {label}
              </text>
            </g>
          ))}
        {point && hovered !== null && (
          <line
            x1={x(hovered + 0.5)}
            x2={x(hovered + 0.5)}
            y1={MARGIN.top}
            y2={y(0)}
            stroke="var(--mantine-color-dimmed)"
          />
        )}
      </svg>
      <Text size="sm" c="dimmed" mt={4} className="number">
        {point
          ? `${when(point.at)}: ${point.value === null ? t("not measured") : format(point.value)}`
          : summary}
      </Text>
    </div>
  );
}

/** A run covers its first and last interval completely, so that a single value is visible. */
function Area({
  run,
  x,
  y,
}: {
  run: [number, number][];
  x: (index: number) => number;
  y: (value: number) => number;
}): ReactElement {
  const [first, firstValue] = run[0];
  const [last, lastValue] = run[run.length - 1];
  const line = [
    `${x(first)},${y(firstValue)}`,
    ...run.map(([index, value]) => `${x(index + 0.5)},${y(value)}`),
    `${x(last + 1)},${y(lastValue)}`,
  ].join(" ");
  return (
    <>
      <polygon
        points={`${x(first)},${y(0)} ${line} ${x(last + 1)},${y(0)}`}
        fill={COLORS[0]}
        fillOpacity={0.2}
      />
      <polyline
        points={line}
        fill="none"
        stroke={COLORS[0]}
        strokeWidth={1.5}
        strokeLinejoin="round"
      />
    </>
  );
}
