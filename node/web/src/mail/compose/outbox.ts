// The messages that the user has sent but that have not reached the server yet.
import { signal } from "../shell/signal";
import type { Writing } from "./writing";

export const outbox = signal<Writing[]>([]);

export function addToOutbox(writing: Writing): void {
  if (writing.draft.sending && !outbox.get().includes(writing))
    outbox.set([...outbox.get(), writing]);
}

export function removeFromOutbox(writing: Writing): void {
  if (outbox.get().includes(writing)) outbox.set(outbox.get().filter((other) => other !== writing));
}
