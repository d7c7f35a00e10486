import { complain } from "../../notices";
import type { Point } from "../../shell/popup";

/** The menus are not part of the first screen. */
export function openMenu(show: (menus: typeof import("./menus")) => void): void {
  import("./menus").then(show).catch(complain);
}

export function pointBelow(element: Element): Point {
  const { left, bottom } = element.getBoundingClientRect();
  return { x: left, y: bottom };
}
