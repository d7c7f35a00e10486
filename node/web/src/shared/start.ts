import type { Schemas } from "./api/client";

/** How a company wants its pages, and what its people may do there. */
export interface Appearance {
  name?: string;
  colour?: string;
  /** Its address. */
  logo?: string;
  links?: { label: string; url: string }[];
  notice?: string;
  language?: string;
  conversations?: boolean;
  allow?: { rules?: boolean; forwardOutside?: boolean; remotePictures?: boolean; offline?: boolean };
  maxAttachmentBytes?: number;
}

/** What the node writes into the page for mail, so that no request is needed for it. */
export interface Start {
  release?: string;
  appearance: Appearance;
  session: Schemas["CurrentUser"] | null;
  preferences: Record<string, unknown> | null;
  /** A sign-on by the desktop's ticket can work here. */
  tickets?: boolean;
  /** Whether webmail should try single sign-on automatically from this client's network. */
  automatic_sign_on?: boolean;
  /** The name of the identity provider, if users can sign in with OpenID Connect. */
  identity_provider?: string | null;
  /** The host name at which passkeys work. */
  passkey_host?: string;
  /** The days for which a user can stay signed in, if that is offered. */
  stay_signed_in_days?: number | null;
  /** Whether the cluster was restored from a backup and has not been taken over. */
  standby?: boolean;
}

function written(): Partial<Start> {
  try {
    return JSON.parse(document.querySelector<HTMLMetaElement>('meta[name="posthouse"]')?.content ?? "") as Start;
  } catch {
    return {};
  }
}

export const start: Start = { appearance: {}, session: null, preferences: null, ...written() };

/** The cookie does not come along with a link from another site: a page that was made for nobody asks once more. */
export async function completeStart() {
  if (start.session) return;
  const answer = await fetch("/api/v1/start").catch(() => undefined);
  if (answer?.ok) Object.assign(start, await answer.json());
}

/** Completes a sign-in at the identity provider if the browser has just returned from there. */
export async function returnFromProvider(): Promise<void> {
  if (new URLSearchParams(location.search).has("state")) await (await import("./oidc")).finishOidc();
}
