// Interprets the movement of a finger on a row. Distances are in CSS pixels.

export type SwipeAction = "archive" | "remove";

export interface Swipe {
  /** The first clear movement decides whether the user is swiping or scrolling. */
  axis?: "horizontal" | "vertical";
  /** How far the row is displaced. Positive values are to the right. */
  offset: number;
}

const AXIS_THRESHOLD = 10;
const MAX_TRIGGER_DISTANCE = 160;

export function actionFor(offset: number): SwipeAction {
  return offset > 0 ? "archive" : "remove";
}

/** `dx` and `dy` are measured from the point where the finger touched the row. */
export function moveSwipe(swipe: Swipe, dx: number, dy: number, allowed: SwipeAction[]): Swipe {
  if (!swipe.axis && Math.hypot(dx, dy) < AXIS_THRESHOLD) return swipe;
  const axis = swipe.axis ?? (Math.abs(dx) > 2 * Math.abs(dy) ? "horizontal" : "vertical");
  return { axis, offset: axis === "horizontal" && allowed.includes(actionFor(dx)) ? dx : 0 };
}

/** Returns the action that lifting the finger would run. */
export function triggeredAction({ offset }: Swipe, rowWidth: number): SwipeAction | undefined {
  return Math.abs(offset) >= Math.min(rowWidth / 3, MAX_TRIGGER_DISTANCE)
    ? actionFor(offset)
    : undefined;
}
