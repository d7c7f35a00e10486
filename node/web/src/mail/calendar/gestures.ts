// Making, moving and stretching events in a grid, by pointer and by keys. Nothing is stored before the gesture ends.
import { type KeyboardEvent, type MouseEvent, type PointerEvent, useRef, useState } from "react";

import { eventColour } from "./categories";
import type { Shown } from "./events";
import { showAsOf } from "./show-as";
import { at, type Day, daysBetween, isBefore, MINUTES_A_DAY, moved, parseDay, stretched, type Times } from "./time";

const STEP = 15;
/** Pixels after which a click is a drag. */
const SLACK = 5;

export interface Actions {
  /** `accountId` is that of the column, if people are shown side by side. */
  make: (times: Times, accountId?: string) => void;
  open: (shown: Shown, anchor: Element) => void;
  move: (shown: Shown, times: Times) => void;
  remove: (shown: Shown) => void;
  showDay: (day: Day) => void;
}

/** Where an event would be if the gesture ended now. Without `shown` it is a new one. */
export interface Ghost { shown?: Shown; times: Times; byKeys?: boolean; accountId?: string }

interface Point { clientX: number; clientY: number }
interface Spot { day: Day; minute: number }

/** Cells say their day in `data-day`, within something that is `data-cells`. Beyond its edge the nearest counts. */
function spotIn(cells: Element, { clientX, clientY }: Point): Spot {
  const away = ({ left, right, top, bottom }: DOMRect) => Math.max(left - clientX, clientX - right, 0) + Math.max(top - clientY, clientY - bottom, 0);
  const [{ cell, box }] = [...cells.querySelectorAll<HTMLElement>("[data-day]")]
    .map((cell) => ({ cell, box: cell.getBoundingClientRect() }))
    .sort((a, b) => away(a.box) - away(b.box));
  const minute = Math.min(MINUTES_A_DAY - 1, Math.max(0, ((clientY - box.top) / box.height) * MINUTES_A_DAY));
  return { day: parseDay(cell.dataset.day)!, minute: cells.getAttribute("data-cells") === "hours" ? minute : 0 };
}

function between(a: Spot, b: Spot, allDay: boolean): Times {
  const [first, last] = [a, b].map(({ day, minute }) => at(day, Math.floor(minute / STEP) * STEP)).sort((x, y) => (isBefore(x, y) ? -1 : 1));
  return { start: first, end: last.add(allDay ? { days: 1 } : { minutes: STEP }), allDay };
}

export function useGestures(actions: Actions) {
  const [ghost, setGhost] = useState<Ghost>();
  const wasDragged = useRef(false);

  function drag(down: PointerEvent, shown: Shown | undefined, timesOf: (from: Spot, to: Spot) => Times, accountId?: string) {
    wasDragged.current = false;
    // a finger scrolls
    if (down.button !== 0 || down.pointerType === "touch") return;
    const cells = down.currentTarget.closest("[data-cells]")!;
    const from = spotIn(cells, down);
    const ended = new AbortController();
    const { signal } = ended;
    let times: Times | undefined;
    const end = () => { ended.abort(); setGhost(undefined); };
    addEventListener("pointermove", (event) => {
      if (!times && Math.hypot(event.clientX - down.clientX, event.clientY - down.clientY) < SLACK) return;
      wasDragged.current = true;
      const next = timesOf(from, spotIn(cells, event));
      if (!times?.start.equals(next.start) || !times.end.equals(next.end)) setGhost({ shown, times: next, accountId });
      times = next;
    }, { signal });
    addEventListener("pointerup", () => {
      end();
      if (times && !shown) actions.make(times, accountId);
      else if (times && shown) actions.move(shown, times);
    }, { signal });
    addEventListener("pointercancel", end, { signal });
    addEventListener("keydown", (event) => event.key === "Escape" && end(), { signal });
  }

  /** The click that ends a drag is none. One by the keyboard has no `detail`. */
  const isClick = (event: MouseEvent) => event.detail === 0 || !wasDragged.current;

  const cell = (allDay: boolean, accountId?: string) => ({
    onPointerDown: (event: PointerEvent) => event.target === event.currentTarget && drag(event, undefined, (from, to) => between(from, to, allDay), accountId),
    onClick(event: MouseEvent) {
      if (event.target !== event.currentTarget || !isClick(event)) return;
      const spot = spotIn(event.currentTarget.closest("[data-cells]")!, event);
      const start = at(spot.day, Math.floor(spot.minute / 30) * 30);
      actions.make(allDay ? between(spot, spot, true) : { start, end: start.add({ hours: 1 }), allDay }, accountId);
    },
  });

  /** `down`: by how many days and minutes the arrow down moves it. */
  function key(event: KeyboardEvent, shown: Shown, down: [number, number]) {
    const going = ghost?.shown?.key === shown.key ? ghost.times : undefined;
    const forward = document.dir === "rtl" ? -1 : 1;
    const by = { ArrowDown: down, ArrowUp: [-down[0], -down[1]], ArrowRight: [forward, 0], ArrowLeft: [-forward, 0] }[event.key];
    if (by && event.shiftKey && shown.mayMove) {
      const times = event.ctrlKey || event.metaKey ? stretched(going ?? shown, by[0], by[1], STEP) : moved(going ?? shown, by[0], by[1]);
      setGhost({ shown, times, byKeys: true });
    } else if (going && (event.key === "Enter" || event.key === "Escape")) {
      setGhost(undefined);
      if (event.key === "Enter") actions.move(shown, going);
    } else if (event.key === "Delete" && shown.mayChange) actions.remove(shown);
    else return;
    event.preventDefault();
    event.stopPropagation();
  }

  const event = (shown: Shown, down: [number, number]) => ({
    "data-key": shown.key,
    "data-look": shown.look,
    "data-category": eventColour(shown.event),
    "data-show-as": showAsOf(shown.event),
    "data-going": ghost?.shown?.key === shown.key || undefined,
    "aria-describedby": shown.mayMove ? "cal-how" : undefined,
    onClick: (click: MouseEvent) => isClick(click) && actions.open(shown, click.currentTarget),
    onKeyDown: (pressed: KeyboardEvent) => key(pressed, shown, down),
    onBlur: () => ghost?.byKeys && setGhost(undefined),
    onPointerDown(pressed: PointerEvent) {
      wasDragged.current = false;
      const isEnd = (pressed.target as Element).classList.contains("cal-grip");
      if (!shown.mayMove) return;
      drag(pressed, shown, (from, to) => {
        const [days, minutes] = [daysBetween(from.day, to.day), Math.round((to.minute - from.minute) / STEP) * STEP];
        return isEnd ? stretched(shown, days, minutes, STEP) : moved(shown, days, minutes);
      });
    },
  });

  return { ghost, cell, event };
}

export type Gestures = ReturnType<typeof useGestures>;
