// On a phone the editor fills the screen, so Back must close it instead of changing the page behind it.
import { useEffect, useRef } from "react";

import { ONE_PANE } from "../inbox/commands";
import { history } from "../shell/address";

export function useCloseOnBack(isVisible: boolean, close: () => void): void {
  const latestClose = useRef(close);
  latestClose.current = close;
  useEffect(() => {
    if (!isVisible) return undefined;
    return history.block({
      enableBeforeUnload: false,
      blockerFn: ({ action }) => {
        const isBlocked = action === "BACK" && matchMedia(ONE_PANE).matches;
        if (isBlocked) latestClose.current();
        return isBlocked;
      },
    });
  }, [isVisible]);
}
