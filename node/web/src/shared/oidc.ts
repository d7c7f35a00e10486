// Sign-in at the identity provider, which sends the browser back to the start page with a code.

import { api, Problem, type Schemas } from "./api/client";
import type { DeviceOptions } from "./session";

/** The key under which a tab remembers where to continue. */
const DEPARTURE = "posthouse-oidc";

interface Departure {
  page: string;
  isTrial: boolean;
}

/** The outcome of the return from the provider, for the page that is shown next. */
export const oidcOutcome: { error?: unknown; trial?: Schemas["OidcTrialView"] } = {};

function leave(url: string, isTrial: boolean): void {
  const departure: Departure = { page: location.pathname + location.search + location.hash, isTrial };
  sessionStorage.setItem(DEPARTURE, JSON.stringify(departure));
  location.assign(url);
}

export async function startOidc(device: DeviceOptions): Promise<void> {
  const body = { console: /^\/admin(\/|$)/.test(location.pathname), ...device };
  leave((await api("post", "/session/oidc", { body })).url, false);
}

export async function startOidcTrial(): Promise<void> {
  leave((await api("post", "/oidc/trial")).url, true);
}

/** Passes the provider's response to the server, and restores the URL at which the sign-in began. */
export async function finishOidc(): Promise<void> {
  const stored = sessionStorage.getItem(DEPARTURE);
  if (!stored) return;
  sessionStorage.removeItem(DEPARTURE);
  const { page, isTrial } = JSON.parse(stored) as Departure;
  const response = new URLSearchParams(location.search);
  // A router that exists already takes its location from this call.
  history.replaceState(null, "", page);
  const body = { state: response.get("state") ?? "", code: response.get("code") ?? "" };
  try {
    if (!body.code) throw new Problem(401, "sign_on_failed", "The identity provider refused the sign-in.", response.get("error_description") ?? response.get("error") ?? "");
    if (isTrial) oidcOutcome.trial = await api("put", "/oidc/trial", { body });
    else await api("put", "/session/oidc", { body });
  } catch (error) {
    oidcOutcome.error = error;
  }
}
