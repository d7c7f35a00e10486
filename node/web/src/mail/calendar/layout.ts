// Where events stand in a grid. Only numbers: minutes of a day, or days of a row.

export interface Span {
  from: number;
  /** Not part of it. */
  to: number;
}

export interface Placed<T> {
  item: T;
  column: number;
  /** How many columns it covers: an event widens into those that are free beside it. */
  width: number;
  columns: number;
}

const inOrder = (a: Span, b: Span) => a.from - b.from || b.to - a.to;

/** Events of one day, side by side where they overlap. `least` is the length that the shortest is drawn with. */
export function sideBySide<T extends Span>(items: readonly T[], least: number): Placed<T>[] {
  const end = (item: Span) => Math.max(item.to, item.from + least);
  const placed: Placed<T>[] = [];
  let columns: T[][] = [];
  let cluster: Placed<T>[] = [];
  let clusterEnd = -Infinity;
  const close = () => {
    for (const one of cluster) {
      const isFree = (column?: T[]) => column?.every((other) => end(other) <= one.item.from || other.from >= end(one.item));
      while (isFree(columns[one.column + one.width])) one.width += 1;
      one.columns = columns.length;
      placed.push(one);
    }
    columns = [];
    cluster = [];
  };
  for (const item of [...items].sort(inOrder)) {
    if (item.from >= clusterEnd) close();
    let column = columns.findIndex((those) => end(those[those.length - 1]) <= item.from);
    if (column < 0) column = columns.push([]) - 1;
    columns[column].push(item);
    cluster.push({ item, column, width: 1, columns: 1 });
    clusterEnd = Math.max(clusterEnd, end(item));
  }
  close();
  return placed;
}

export interface Lanes<T> {
  shown: { item: T; lane: number }[];
  /** For each day, how many found no room. */
  hidden: number[];
  lanes: number;
}

/** Bars over a row of `days` days, each in the first lane that is free. A day with more than `most` keeps its last lane for "3 more". */
export function inLanes<T extends Span>(items: readonly T[], days: number, most: number): Lanes<T> {
  const ends: number[] = [];
  const all = [...items].sort(inOrder).map((item) => {
    let lane = ends.findIndex((end) => end <= item.from);
    if (lane < 0) lane = ends.length;
    ends[lane] = item.to;
    return { item, lane };
  });
  const full = new Array<boolean>(days).fill(false);
  for (const { item, lane } of all) if (lane >= most) full.fill(true, item.from, item.to);
  const hidden = new Array<number>(days).fill(0);
  const fits = ({ item, lane }: (typeof all)[number]) => lane < most - 1 || (lane === most - 1 && !full.slice(item.from, item.to).includes(true));
  // a bar that gives way makes its other days count something too, and their last lane is free for that: it was its own
  for (const { item } of all.filter((one) => !fits(one))) for (let day = item.from; day < item.to; day++) hidden[day] += 1;
  return { shown: all.filter(fits), hidden, lanes: Math.min(ends.length, most) };
}

/** The first time from `from` on, in steps, at which `length` fits between what is `taken`, within one of the `open` spans. */
export function firstFree(taken: readonly Span[], open: readonly Span[], from: number, length: number, step: number): number | undefined {
  const sorted = [...taken].sort(inOrder);
  for (const span of open) {
    const onStep = (time: number) => span.from + Math.ceil((time - span.from) / step) * step;
    let start = onStep(Math.max(from, span.from));
    for (const busy of sorted) {
      if (busy.from >= start + length) break;
      if (busy.to > start) start = onStep(busy.to);
    }
    if (start + length <= span.to) return start;
  }
  return undefined;
}
