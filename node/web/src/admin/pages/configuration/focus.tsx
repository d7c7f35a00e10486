// Keeps the keyboard focus in a useful place when the focused button disappears.

import { Alert, type AlertProps } from "@mantine/core";
import { type ReactElement, useEffect, useState } from "react";

const focus = (element: HTMLElement | null): void => element?.focus();

/** A message that takes the focus, and so also comes into view above a long plan. */
export function Notice(props: AlertProps): ReactElement {
  return <Alert variant="light" className="wrap" ref={focus} tabIndex={-1} {...props} />;
}

/** Gives the focus back to the button that opened a dialog, when the dialog is unmounted. */
export function useReturnFocus(): void {
  const [opener] = useState(() => document.activeElement);
  useEffect(() => () => focus(opener instanceof HTMLElement ? opener : null), [opener]);
}
