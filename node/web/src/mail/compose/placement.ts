// Places an editor below the conversation that it answers, or else on the desk at the bottom of the window.
import { useMediaQuery } from "@mantine/hooks";
import { type RefObject, useLayoutEffect, useRef, useState } from "react";

import { ONE_PANE } from "../inbox/commands";
import { replySlot } from "./inline-reply";
import type { Wish } from "./open";

export interface Placement {
  /** The editor is rendered into this element. Moving the element preserves the editor's state and undo history. */
  container: HTMLElement;
  /** The editor's position on the desk. */
  home: RefObject<HTMLDivElement | null>;
  /** This is defined while the editor is inline, and moves it to the desk. */
  popOut?: () => void;
}

const ANSWERS: Wish["kind"][] = ["reply", "all", "forward", "attach"];

/** `onLeave` is called when the user leaves the conversation of an inline editor. */
export function usePlacement(wish: Wish, onLeave: () => void): Placement {
  const [container] = useState(() => Object.assign(document.createElement("div"), { className: "compose-place" }));
  const home = useRef<HTMLDivElement>(null);
  const [isPoppedOut, setPoppedOut] = useState(false);
  // A phone has no room beside the keyboard, so its editor fills the screen.
  const isPhone = useMediaQuery(ONE_PANE, false, { getInitialValueInEffect: false });
  const slot = replySlot.use();
  const isAnswer = ANSWERS.includes(wish.kind) && "emailId" in wish && slot?.accountId === wish.accountId && slot.emailIds.includes(wish.emailId);
  const target = isAnswer && !isPoppedOut && !isPhone ? slot.element : undefined;
  useLayoutEffect(() => {
    const wasInline = !!container.parentElement && container.parentElement !== home.current;
    const focused = container.querySelector<HTMLElement>(":focus");
    (target ?? home.current!).append(container);
    focused?.focus();
    if (wasInline && !isAnswer) onLeave();
  }, [target]);
  useLayoutEffect(() => () => container.remove(), [container]);
  return { container, home, popOut: target && (() => setPoppedOut(true)) };
}
