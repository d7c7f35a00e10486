// Sign-on by the desktop's ticket. A browser that has none may ask its user for a password of its own accord, so it is tried unasked only
// until it has failed once; and not after somebody has signed off, who would be back at once.
import { api, Problem } from "./api/client";

const FAILED = "posthouse-no-ticket";
const LEFT = "posthouse-signed-off";

export const mayTryTicket = () => !localStorage.getItem(FAILED) && !sessionStorage.getItem(LEFT);

/** Somebody signs off in this tab. */
export const stayOff = () => sessionStorage.setItem(LEFT, "1");

/** Returns whether a sign-in was valid but does not satisfy the two-factor policy yet. */
export const needsSecondStep = (error: unknown): error is Problem => error instanceof Problem && error.code.startsWith("second_step_");

export async function byTicket() {
  try {
    const who = await api("get", "/session/negotiate");
    localStorage.removeItem(FAILED);
    sessionStorage.removeItem(LEFT);
    return who;
  } catch (error) {
    if (navigator.onLine && !needsSecondStep(error)) localStorage.setItem(FAILED, "1");
    throw error;
  }
}
