// Refuses a change that needs the server before any of it is sent. On a stalled connection, the
// request would neither fail nor succeed, and might take effect much later.
import { Problem } from "../../shared/api/client";
import { t } from "../../shared/language";
import { call, onSign } from "../jmap/client";
import { reachable } from "../shell/state";

/** A response proves for this many milliseconds that the connection works. */
const RECENT = 1000;
const PROBE_TIMEOUT = 8000;

let lastResponse = -Infinity;
onSign("session", () => (lastResponse = performance.now()));

export async function requireConnection(): Promise<void> {
  if (reachable.get() && performance.now() - lastResponse < RECENT) return;
  try {
    await call("Core/echo", {}, { signal: AbortSignal.timeout(PROBE_TIMEOUT) });
  } catch (error) {
    if (error instanceof Problem && error.status !== 0) throw error;
    const message = t("The change was not saved because the server is not responding.");
    throw new Problem(0, "unreachable", message, t("Try again when you are online."));
  }
}
