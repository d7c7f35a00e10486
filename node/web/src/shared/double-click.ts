// Makes a double click on a control act once. The first click often changes what is under the
// pointer, so the second would act on an item or a dialog that the user has not seen.

const CONTROL =
  'button, a[href], input[type="checkbox"], [role^="menuitem"], [role="option"], [role="checkbox"]';
/** Controls that only step through something. `data-direction` marks those of a date picker. */
const REPEATING = '[data-repeats], [data-direction], [role="toolbar"] button:not([aria-haspopup])';
/** Touch screens also count quick taps on neighbouring controls, which are more pixels apart. */
const MAX_DISTANCE = 12;

let first: { control: Element | null; x: number; y: number } | undefined;

const controlAt = ({ target }: MouseEvent): Element | null =>
  target instanceof Element ? target.closest(CONTROL) : null;

function isSurplus(event: MouseEvent): boolean {
  if (!first || event.detail < 2 || event.button !== 0) return false;
  if (Math.hypot(event.clientX - first.x, event.clientY - first.y) > MAX_DISTANCE) return false;
  const control = controlAt(event);
  return control === first.control ? !!control && !control.matches(REPEATING) : true;
}

function onMouseEvent(event: MouseEvent): void {
  if (isSurplus(event)) {
    event.preventDefault();
    event.stopPropagation();
  } else if (event.type === "mousedown") {
    first = { control: controlAt(event), x: event.clientX, y: event.clientY };
  }
}

/** Call this once for a page. It also drops the second `mousedown`, which would move the focus. */
export function ignoreSecondClicks(): void {
  for (const type of ["mousedown", "click", "dblclick"] as const)
    addEventListener(type, onMouseEvent, { capture: true });
}
