// Adapts a message that was written for white paper to the dark theme. Text keeps its hue, so that "my answers are in red" stays
// true. Anything with its own background keeps its colours, and a message that consists mostly of such areas is not changed.

type Edit = [element: HTMLElement, property: string, value: string];

const DARK_BACKGROUND = "#242424";
/** Larger documents stay light, because adapting them would delay their display. */
const MAX_ELEMENTS = 10_000;
/** A message counts as designed if this share of its area has a background. */
const DESIGNED_SHARE = 0.4;

const lightened = (colour: string): string => `oklch(from ${colour} max(l, 0.92 - 0.3 * l) c h)`;
const isTransparent = (colour: string): boolean => /^rgba\(.*, 0\)$/.test(colour);
const isWhite = (colour: string): boolean => /^rgb\(25\d, 25\d, 25\d\)$/.test(colour);
const areaOf = (element: HTMLElement): number => element.offsetWidth * element.offsetHeight;

/** Collects the edits for an element and its descendants, and returns the area that has its own background. */
function collectEdits(element: HTMLElement, edits: Edit[]): number {
  if (element.matches(".posthouse-quote > summary")) return 0;
  const { color, backgroundColor, backgroundImage, borderStyle } = getComputedStyle(element);
  if (backgroundImage !== "none" || !(isTransparent(backgroundColor) || isWhite(backgroundColor))) {
    for (const inner of [element, ...element.querySelectorAll<HTMLElement>("*")]) edits.push([inner, "color", getComputedStyle(inner).color]);
    // A background image may be blocked or partly transparent.
    if (isTransparent(backgroundColor)) edits.push([element, "background-color", "#fff"]);
    return areaOf(element);
  }
  // A black logo on a transparent background would be invisible.
  if (element.matches("img[src]")) edits.push([element, "background-color", "#fff"], [element, "color", color]);
  else edits.push([element, "color", lightened(color)], [element, "background-color", isWhite(backgroundColor) ? DARK_BACKGROUND : backgroundColor]);
  if (borderStyle !== "none") edits.push([element, "border-color", "#777"]);
  return [...element.children].reduce((area, child) => area + collectEdits(child as HTMLElement, edits), 0);
}

export function adaptToDarkTheme(view: Document): void {
  const root = view.documentElement;
  if (root.dataset.sheet === "dark" || view.querySelectorAll("*").length > MAX_ELEMENTS || !CSS.supports("color", lightened("red"))) return;
  // All styles are read before the first is written, so the browser computes them only once.
  const edits: Edit[] = [];
  if (collectEdits(root, edits) > DESIGNED_SHARE * areaOf(view.body)) return;
  for (const [element, property, value] of edits) element.style.setProperty(property, value, "important");
  root.dataset.sheet = "dark";
}
