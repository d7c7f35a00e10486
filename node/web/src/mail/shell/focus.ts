import { useEffect, useState } from "react";

/** The list of messages if it is in sight, or else the area. */
export function focusContent() {
  const list = document.querySelector<HTMLElement>(".mail-rows");
  list?.focus({ preventScroll: true });
  if (document.activeElement !== list) document.querySelector("main")?.focus();
}

function opener(): HTMLElement | null {
  // an item of a menu is gone when the dialog closes, but the menu's button is not
  const button = document.activeElement?.closest('[role="menu"]')?.getAttribute("aria-labelledby");
  return button ? document.getElementById(button) : (document.activeElement as HTMLElement | null);
}

/** For a dialog that exists only while it is open: afterwards the focus is where it was. */
export function useFocusBack() {
  const [before] = useState(opener);
  useEffect(() => () => {
    if (document.activeElement === document.body) before?.focus({ preventScroll: true });
    if (document.activeElement === document.body) focusContent();
  }, [before]);
}
