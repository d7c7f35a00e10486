// Lets the user swipe a row to archive or delete it. This module is loaded only on touch screens.
import "./swipe.css";

import { useWindowEvent } from "@mantine/hooks";
import { type ReactNode, useLayoutEffect, useRef, useState } from "react";

import { t } from "../../../shared/language";
import { Icon } from "../../shell/icon";
import type { Commands } from "../commands";
import {
  actionFor,
  moveSwipe,
  type Swipe,
  type SwipeAction,
  triggeredAction,
} from "./swipe-gesture";

const ACTIONS: SwipeAction[] = ["archive", "remove"];

interface Gesture {
  row: HTMLElement;
  start: PointerEvent;
  swipe: Swipe;
}

interface Props {
  commandsAt: (index: number) => Commands | undefined;
}

/** Fills the space that the displaced row uncovers. */
function Backdrop({ row, swipe }: Gesture): ReactNode {
  const action = actionFor(swipe.offset);
  useLayoutEffect(() => {
    row.style.translate = `${swipe.offset}px`;
    return () => void row.style.removeProperty("translate");
  }, [row, swipe.offset]);
  return (
    <div
      className="mail-swipe"
      aria-hidden
      data-action={action}
      data-triggered={triggeredAction(swipe, row.offsetWidth)}
      style={{ top: row.style.top, width: Math.abs(swipe.offset) }}
    >
      <Icon name={action === "archive" ? "archive" : "trash"} />
      {action === "archive" ? t("Archive") : t("Delete")}
    </div>
  );
}

export default function RowSwipe({ commandsAt }: Props): ReactNode {
  // Pointer events can arrive faster than React renders, so the handlers do not read the state.
  const current = useRef<Gesture>(undefined);
  const [displayed, setDisplayed] = useState<Gesture>();
  const update = (gesture?: Gesture) => {
    current.current = gesture;
    setDisplayed(gesture?.swipe.offset ? gesture : undefined);
  };
  // New mail can move the row during the gesture, and a colleague can remove it.
  const commandsOf = (row: HTMLElement) =>
    row.isConnected ? commandsAt(Number(row.dataset.index)) : undefined;

  useWindowEvent("pointerdown", (event) => {
    const row = (event.target as Element).closest<HTMLElement>(".mail-row");
    // A second finger cancels the gesture.
    const isStart = row && event.pointerType === "touch" && event.isPrimary;
    update(isStart ? { row, start: event, swipe: { offset: 0 } } : undefined);
  });
  useWindowEvent("pointermove", (event) => {
    if (current.current?.start.pointerId !== event.pointerId) return;
    const { row, start, swipe } = current.current;
    const commands = commandsOf(row);
    const allowed = ACTIONS.filter((action) => commands?.[action]);
    update({
      row,
      start,
      swipe: moveSwipe(
        swipe,
        event.clientX - start.clientX,
        event.clientY - start.clientY,
        allowed,
      ),
    });
  });
  useWindowEvent("pointerup", () => {
    if (!current.current) return;
    const { row, swipe } = current.current;
    const action = triggeredAction(swipe, row.offsetWidth);
    update();
    if (action) commandsOf(row)?.[action]?.();
  });
  useWindowEvent("pointercancel", () => update());

  return displayed && <Backdrop {...displayed} />;
}
