// Working hours in the grid of a day or a week.
import { type ReactElement, type RefObject, useLayoutEffect, useMemo } from "react";

import { type Day, MINUTES_A_DAY } from "./time";
import { earliestStart, minutesOff, type WorkingHours } from "./working-hours";

const DEFAULT_START = 7 * 60;
/** The minutes that are shown above the start, so that its label is visible. */
const MARGIN = 15;

interface Props {
  hours: WorkingHours | null | undefined;
  day: Day;
  zone: string;
}

const percent = (minutes: number): string => `${(minutes / MINUTES_A_DAY) * 100}%`;

/** Shades the time outside the working hours in the column of a day. */
export function OffHours({ hours, day, zone }: Props): ReactElement[] {
  const spans = useMemo(() => (hours ? minutesOff(hours, day, zone) : []), [hours, day, zone]);
  return spans.map(({ from, to }) => (
    <div
      key={from}
      className="cal-off"
      style={{ insetBlockStart: percent(from), blockSize: percent(to - from) }}
    />
  ));
}

/** Scrolls to the start of work. Turning to another day keeps the position that the user chose. */
export function useScrollToStart(
  scroller: RefObject<HTMLElement | null>,
  { hours, day, zone }: Props,
): void {
  const known = hours ?? undefined;
  useLayoutEffect(() => {
    const start = (known && earliestStart(known, day, zone)) ?? DEFAULT_START;
    const element = scroller.current;
    element?.scrollTo(0, (element.scrollHeight * (start - MARGIN)) / MINUTES_A_DAY);
  }, [known]);
}
