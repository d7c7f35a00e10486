import { createBrowserHistory } from "@tanstack/react-router";
import type { MouseEvent } from "react";

/** The router's. What must be quick follows it directly: the router itself answers a frame later. */
export const history = createBrowserHistory();

/** What makes `<a>` a link within the pages. */
export function linkTo(href: string, then?: () => void) {
  const onClick = (event: MouseEvent) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    if (history.location.href !== href) history.push(href);
    then?.();
  };
  return { href, onClick };
}
