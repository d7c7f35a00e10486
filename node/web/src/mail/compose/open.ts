// How the editor is opened. It is loaded when somebody first writes.
import { signal } from "../shell/signal";
import { holdTyping } from "../shell/typing";

export interface Address { name?: string | null; email: string }

export type Wish =
  | { kind: "new"; to?: Address[]; subject?: string; text?: string }
  | { kind: "mailto"; url: string }
  | { kind: "reply" | "all" | "forward" | "draft" | "attach" | "copy"; accountId: string; emailId: string }
  /** One that this tab has already. */
  | { kind: "kept"; id: string };

/** Is in `localStorage` while the browser may have drafts: without any, the first screen loads nothing for them. */
export const KEPT = "posthouse-drafts";

const wishes = signal<{ id: number; wish: Wish; releaseTyping: () => void }[]>([]);
let count = 0;

export const compose = (wish: Wish) => wishes.set([...wishes.get(), { id: ++count, wish, releaseTyping: holdTyping() }]);
export const forwardAsAttachment = (accountId: string, emailId: string): void => compose({ kind: "attach", accountId, emailId });
/** Opens a copy of a message, with its recipients and attachments. The original is not changed. */
export const editAsNew = (accountId: string, emailId: string): void => compose({ kind: "copy", accountId, emailId });
/** Hands the editor what was typed while it was being opened. */
export const editorIsReady = (id: number): void => wishes.get().find((one) => one.id === id)?.releaseTyping();

export function closeEditor(id: number): void {
  editorIsReady(id);
  wishes.set(wishes.get().filter((one) => one.id !== id));
}

/** Editors that are open. */
export const useEditors = wishes.use;
