// Loads the code for sending after the editor has opened, which keeps the editor's download small.
import { addToOutbox } from "./outbox";
import { pause, type Writing } from "./writing";

const PRELOAD_DELAY = 1000;

// Without a service worker, the code could not be loaded once the connection is lost.
setTimeout(() => import("./sending").catch(() => undefined), PRELOAD_DELAY);

/** Marks a draft for sending, at `at` or else now. It is saved again so that its date is current. */
export function send(writing: Writing, at?: Date): void {
  writing.tell(null);
  void writing.note({
    sending: { at: at?.toISOString().replace(/\.\d+/, ""), queuedAt: Date.now() },
    isSuperseded: false,
    colleagueWarning: undefined,
    version: writing.draft.version + 1,
  });
}

/** Sends a marked draft, and returns whether it was sent. */
export async function carryOn(writing: Writing): Promise<boolean> {
  for (let round = 0; writing.draft.sending; round += 1) {
    const sending = await import("./sending").catch(() => undefined);
    if (sending) return sending.carryOn(writing);
    addToOutbox(writing);
    await pause(round);
  }
  return false;
}
