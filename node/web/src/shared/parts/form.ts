// These hooks keep forms from losing input on Save, on a refetch and on navigation.
import { useBlocker } from "@tanstack/react-router";
import { createContext, useContext, useId, useLayoutEffect, useState } from "react";

import { t } from "../language";

/** A section of a dialog that holds unsaved input. */
export interface Section {
  /** Stores the input. It resolves to `false` if the user cancels, and the dialog then stays open. */
  save?: () => Promise<unknown>;
  /** Explains why the dialog cannot be saved yet. */
  blocker?: string;
}

/** The sections of the enclosing dialog, or `null` where there is no Save button. */
export const Sections = createContext<Set<Section> | null>(null);

function useRegistration(section: Section | undefined): boolean {
  const sections = useContext(Sections);
  useLayoutEffect(() => {
    if (!sections || !section) return;
    sections.add(section);
    return () => void sections.delete(section);
  });
  return sections !== null;
}

/**
 * Makes the dialog's Save button store a section that has an API call of its own. The dialog also shows the error.
 * Returns `false` outside a dialog, where the section needs its own button.
 */
export function useSection(changed: boolean, save: () => Promise<unknown>): boolean {
  return useRegistration(changed ? { save } : undefined);
}

/** Prevents the dialog from being saved while a field holds input that Save cannot store. */
export function useSaveBlocker(message: string | false): void {
  useRegistration(message ? { blocker: message } : undefined);
}

/** The ids of the forms on the page that hold unsaved input. */
const unsaved = new Set<string>();

/** Asks for confirmation if a form on the page holds unsaved input. Returns whether the forms may be discarded. */
export function confirmDiscard(): boolean {
  return unsaved.size === 0 || confirm(t("This page has unsaved changes. Discard them?"));
}

/** Asks for confirmation before the user leaves the page while `changed` is true. */
export function useUnsavedWarning(changed: boolean): void {
  const id = useId();
  useLayoutEffect(() => {
    if (!changed) return;
    unsaved.add(id);
    return () => void unsaved.delete(id);
  }, [changed, id]);
  // Only the first form asks, so that the user is asked once.
  useBlocker({ disabled: !changed, shouldBlockFn: () => [...unsaved][0] === id && !confirmDiscard() });
}

/** The state of a field: it follows the stored value until the user edits it. The third element says whether the two differ. */
export function useDraft<T>(stored: T): [value: T, set: (value: T) => void, changed: boolean] {
  const [edit, setEdit] = useState<{ value: T }>();
  const value = edit ? edit.value : stored;
  const changed = JSON.stringify(value) !== JSON.stringify(stored);
  // Once the edit is stored, the field follows again, or the next save would undo later changes.
  if (edit && !changed) setEdit(undefined);
  return [value, (next) => setEdit({ value: next }), changed];
}
