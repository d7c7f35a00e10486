// Single sign-on with Kerberos. A browser without a ticket may open its own password dialog, so automatic attempts are limited to the
// configured networks and pause after a failure. They also stop after signing out, which they would undo.
import { api, Problem } from "./api/client";
import type { DeviceOptions } from "./session";
import { start } from "./start";

const FAILED = "posthouse-no-ticket";
const LEFT = "posthouse-signed-off";
/** The pause after a failure, which ends before the next working day. */
const RETRY_DELAY_MS = 12 * 60 * 60 * 1000;

const hasFailedRecently = (): boolean => Math.abs(Date.now() - Number(localStorage.getItem(FAILED))) < RETRY_DELAY_MS;

export const mayTryTicket = () => start.automatic_sign_on === true && !hasFailedRecently() && !sessionStorage.getItem(LEFT);

/** Somebody signs off in this tab. */
export const stayOff = () => sessionStorage.setItem(LEFT, "1");

/** Returns whether a sign-in was valid but does not satisfy the two-factor policy yet. */
export const needsSecondStep = (error: unknown): error is Problem => error instanceof Problem && error.code.startsWith("second_step_");

export async function byTicket(device?: DeviceOptions) {
  try {
    const who = await api("get", "/session/negotiate", { query: device });
    localStorage.removeItem(FAILED);
    sessionStorage.removeItem(LEFT);
    return who;
  } catch (error) {
    // A failure in another network does not predict the result in the office.
    if (start.automatic_sign_on && navigator.onLine && !needsSecondStep(error)) localStorage.setItem(FAILED, String(Date.now()));
    throw error;
  }
}
