import { useEffect, useRef } from "react";

import { preferences } from "../preferences";
import { isModified } from "./typing";

/** Where keys mean something else. */
const BUSY = 'input:not([type="checkbox"]), textarea, select, [contenteditable="true"], [role="dialog"], [role="menu"]';
/** How long `g` waits for its second key. */
const PAIR = 1500;
/** Any other key that is held down would act on items that the user has not seen. */
const REPEATING = ["j", "k"];

type Keys = Record<string, (() => unknown) | undefined>;

const all = new Set<{ current: Keys }>();
let begun = -Infinity;

addEventListener("keydown", (event) => {
  if (event.defaultPrevented || event.isComposing || isModified(event) || !event.key || event.key === "Shift") return;
  if (event.target instanceof Element && event.target.closest(BUSY)) return;
  if (document.querySelector('[aria-modal="true"]') || (event.key.length === 1 && !preferences().keys)) return;
  const name = event.timeStamp - begun < PAIR ? `g ${event.key}` : event.key;
  begun = name === "g" ? event.timeStamp : -Infinity;
  const run = [...all].map((keys) => keys.current[name]).find(Boolean);
  if (!run) return;
  event.preventDefault();
  if (!event.repeat || REPEATING.includes(name)) run();
});

/** Keys such as `e` or `g i`, as long as a component is shown. None while a field has the focus; letters can be turned off. */
export function useKeys(keys: Keys) {
  const latest = useRef(keys);
  latest.current = keys;
  useEffect(() => {
    all.add(latest);
    return () => void all.delete(latest);
  }, []);
}
