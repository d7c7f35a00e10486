// The draft of a new message. The code for replies and forwards is in begin.ts, which is loaded on demand.
import { isMail, place } from "../inbox/place";
import { jmapSession, ownAccount } from "../jmap/session";
import { preferences } from "../preferences";
import { distinct, isSame, readMailto } from "./addresses";
import { type Draft, randomId } from "./draft";
import { linesOf, loadSanitiser } from "./html";
import type { Wish } from "./open";
import { identities, type Identity, signatureHtml, signatureText, writerOf } from "./writers";

export function blank(identity: Identity, isPlain: boolean, text = ""): Draft {
  const signature = signatureHtml(identity);
  return {
    id: randomId(), accountId: ownAccount(), messageId: `${randomId()}@${identity.email.split("@").at(-1)}`, version: 0, saved: 0,
    ...writerOf(identity), to: [], cc: [], bcc: identity.bcc ?? [], typed: {}, subject: "", pieces: [], isPlain, hasNewSender: !identity.isOwn,
    body: isPlain ? text + signatureText(identity) : linesOf(text) + (signature && `${linesOf("")}<div data-signature="">${signature}</div>`),
  };
}

/** Returns the address of a shared or delegated mailbox, and nothing for the user's own. */
export async function sharedAddress(accountId: string | undefined): Promise<string | undefined> {
  return !accountId || accountId === ownAccount() ? undefined : (await jmapSession().catch(() => undefined))?.accounts[accountId]?.name;
}

export async function newDraft(request: Extract<Wish, { kind: "new" | "mailto" }>): Promise<Draft> {
  const { to = [], cc = [], bcc = [], subject = "", text } = request.kind === "mailto" ? readMailto(request.url) : { cc: [], bcc: [], ...request };
  const [all, email] = await Promise.all([identities(), sharedAddress(isMail(location.pathname) ? place.get().accountId : undefined)]);
  const identity = all.find((one) => email && isSame(one, { email })) ?? all[0];
  if (identity.htmlSignature) await loadSanitiser();
  const draft = blank(identity, preferences().plainText, text);
  return { ...draft, to, cc, bcc: distinct([...bcc, ...draft.bcc]), subject };
}
