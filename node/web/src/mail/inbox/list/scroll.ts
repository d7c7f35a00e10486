// Browsers cap the height of an element. A longer list gets a scroll bar of that height which stands for all of it:
// dragging it jumps in proportion, while wheel, finger and keys still move pixel for pixel.
import { useCallback, useLayoutEffect, useRef, useState } from "react";

/** The height of a date heading. */
export const HEADING = 26;
const TALLEST = 8_000_000;
/** At both ends the bar is true to scale, so that it arrives there together with the list. */
const EDGE = 100_000;

/** Maps a place in a range that ends at `from` to one that ends at `to`. */
function rescale(place: number, from: number, to: number): number {
  if (from === to || place <= EDGE) return place;
  if (place >= from - EDGE) return place + to - from;
  return EDGE + ((place - EDGE) * (to - 2 * EDGE)) / (from - 2 * EDGE);
}

/** `row` is the height of a row, and `headings` has the indexes of the rows that have a heading above them. */
export function useScroll(total: number, row: number, headings: number[]) {
  const element = useRef<HTMLDivElement>(null);
  /** `top`: of what is in sight, within the whole list; `bar`: within the element. */
  const [place, setPlace] = useState({ top: 0, bar: 0 });
  const [view, setView] = useState(innerHeight);
  const topOf = (index: number) => index * row + headings.filter((one) => one <= index).length * HEADING;
  const indexAt = (y: number) => Math.max(0, Math.floor((y - headings.filter((one) => topOf(one) <= y).length * HEADING) / row));
  const height = Math.min(topOf(total), TALLEST);
  const latest = useRef({ ...place, whole: 0, range: 0 });
  Object.assign(latest.current, { whole: Math.max(0, topOf(total) - view), range: Math.max(0, height - view) });

  const take = useCallback((top: number) => {
    const next = { top, bar: element.current!.scrollTop };
    Object.assign(latest.current, next);
    setPlace((before) => (before.top === top && before.bar === next.bar ? before : next));
  }, []);

  const scrollTo = useCallback((wanted: number) => {
    const { whole, range } = latest.current;
    const top = Math.max(0, Math.min(wanted, whole));
    element.current!.scrollTop = rescale(top, whole, range);
    take(whole === range ? element.current!.scrollTop : top);
  }, [take]);

  const onScroll = () => {
    const { top, bar, whole, range } = latest.current;
    const now = element.current!.scrollTop;
    const isJump = whole === range || Math.abs(now - bar) > 3 * view || now <= 0 || now >= range;
    if (now !== bar) take(isJump ? rescale(now, range, whole) : top + now - bar);
  };
  const onScrollEnd = () => latest.current.whole > latest.current.range && scrollTo(latest.current.top);

  useLayoutEffect(() => {
    const observer = new ResizeObserver(([{ target }]) => target.clientHeight > 0 && setView(target.clientHeight));
    observer.observe(element.current!);
    return () => observer.disconnect();
  }, []);

  /** Brings a row into sight. */
  const reveal = (index: number) => {
    const { top } = latest.current;
    const start = topOf(index - 1) + row;
    if (start < top) scrollTo(start);
    else if (topOf(index) + row > top + view) scrollTo(topOf(index) + row - view);
  };

  const top = Math.min(place.top, latest.current.whole);
  return {
    element, height, onScroll, onScrollEnd, reveal, top,
    scrollBy: (rows: number) => scrollTo(latest.current.top + rows * row),
    first: indexAt(top),
    last: indexAt(top + view),
    /** Where a row stands within the element. */
    offsetOf: (index: number) => topOf(index) - place.top + place.bar,
  };
}
