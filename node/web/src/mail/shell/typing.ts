// Keeps text that is meant for a field from running shortcuts while that field is not there: it is
// still being loaded, or it has gone from under the user's hands.
import { useLayoutEffect } from "react";

const FIELD = 'input:not([type="checkbox"], [type="radio"]), textarea, [contenteditable="true"]';
/** A dialog moves the focus to its field within this many milliseconds of being drawn. */
const FOCUS_DELAY = 500;
/** A pause of this many milliseconds ends a run of typing. */
const PAUSE = 1000;

/** One for each editor or dialog that is being opened. */
const holds = new Set<symbol>();
/** What was typed for it in the meantime. */
let heldText = "";
let expiry: ReturnType<typeof setTimeout> | undefined;
/** The field in which the current run of typing began, and the time of its last key. */
let run: { field: Element; at: number } | undefined;
/** The mail editor in which the user has last clicked or had the focus. */
let editor: Element | null = null;

const closest = (target: EventTarget | null, selector: string): Element | null =>
  target instanceof Element ? target.closest(selector) : null;

const isShown = (element: Element): boolean => element.getClientRects().length > 0;

/** Some keyboards have characters behind AltGr, which Windows reports as Ctrl and Alt. */
export const isModified = (event: KeyboardEvent): boolean =>
  (event.ctrlKey || event.altKey || event.metaKey) && !event.getModifierState("AltGraph");

const isText = (event: KeyboardEvent): boolean =>
  !isModified(event) && (event.key.length === 1 || ["Backspace", "Delete"].includes(event.key));

function deliver(): void {
  const field = closest(document.activeElement, FIELD);
  if (holds.size > 0 || !heldText || !field) return;
  const text = field instanceof HTMLInputElement ? heldText.replaceAll("\n", " ") : heldText;
  heldText = "";
  // Unlike an assignment, this reaches React, Squire and the undo history as typing does.
  document.execCommand("insertText", false, text);
}

/** Collects typed text until the returned function is called, and then enters it at the focus. */
export function holdTyping(): () => void {
  const hold = Symbol();
  holds.add(hold);
  clearTimeout(expiry);
  return () => {
    if (!holds.delete(hold) || holds.size > 0) return;
    expiry = setTimeout(() => (heldText = ""), FOCUS_DELAY);
    queueMicrotask(deliver);
  };
}

/** The fallback of a `Suspense` whose content takes the focus. */
export function HoldTyping(): null {
  useLayoutEffect(holdTyping, []);
  return null;
}

/** Returns whether the key was taken. Escape ends the wait, in case the server never answers. */
function collect(event: KeyboardEvent): boolean {
  if (!heldText && (holds.size === 0 || closest(event.target, FIELD))) return false;
  if (event.key === "Escape") {
    holds.clear();
    heldText = "";
  }
  if (event.key === "Enter") heldText &&= `${heldText}\n`;
  else if (!isText(event)) return false;
  else if (event.key === "Backspace") heldText = heldText.slice(0, -1);
  else if (event.key !== "Delete") heldText += event.key;
  return true;
}

/** Returns whether the key continues a run of typing whose field has disappeared. */
function isOrphaned(event: KeyboardEvent): boolean {
  if (event.key === "Shift" || event.key === "AltGraph") return false;
  const isRecent = run && event.timeStamp - run.at < PAUSE;
  const focused = closest(event.target, FIELD);
  const lost = !focused && isRecent && run && !isShown(run.field) ? run.field : null;
  const field = focused ?? lost;
  run = field && isText(event) ? { field, at: event.timeStamp } : undefined;
  return !!run && !!lost;
}

function onKeyDown(event: KeyboardEvent): void {
  // Autofill sends events that have no key.
  if (!event.key || event.isComposing) return;
  if (collect(event) || isOrphaned(event)) {
    event.preventDefault();
    event.stopPropagation();
  } else if (isText(event) && event.target === document.body && editor && isShown(editor)) {
    // The control that had the focus was removed. The browser types into the new focus.
    editor.querySelector<HTMLElement>(".compose-text")?.focus();
    event.stopPropagation();
  }
}

function onPointerDown({ target }: Event): void {
  editor = closest(target, ".compose");
  run = undefined;
}

function onFocusIn({ target }: Event): void {
  editor = closest(target, ".compose");
  queueMicrotask(deliver);
}

/** Call this once for a page. Its listeners run before those of the shortcuts and of the list. */
export function guardTyping(): void {
  addEventListener("keydown", onKeyDown, { capture: true });
  addEventListener("pointerdown", onPointerDown, { capture: true });
  addEventListener("focusin", onFocusIn);
}
