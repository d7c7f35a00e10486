// Whom somebody can write as, and the signatures.
import { start } from "../../shared/start";
import { call, type Got } from "../jmap/client";
import { queries } from "../queries";
import { cleaned, htmlOf, linesOf, textOf } from "./html";
import { remembered } from "./keep";
import type { Address } from "./open";

export interface Identity {
  id: string;
  name: string;
  email: string;
  replyTo: Address[] | null;
  bcc: Address[] | null;
  textSignature: string;
  htmlSignature: string;
  mayDelete: boolean;
  isOwn: boolean;
}

export type Signature = Pick<Identity, "textSignature" | "htmlSignature">;

const properties = ["name", "email", "replyTo", "bcc", "textSignature", "htmlSignature", "mayDelete", "isOwn"];

export const IDENTITIES = {
  queryKey: ["identities"],
  queryFn: () => remembered("identities", async () => (await call<Got<Identity>>("Identity/get", { ids: null, properties })).list),
  networkMode: "always" as const,
  retry: false,
};

/** Somebody who has never written here can begin without a connection all the same. */
export async function identities(): Promise<Identity[]> {
  const known = await queries.fetchQuery(IDENTITIES).catch(() => []);
  const { display_name: name, mail: email } = start.session!;
  return known.length > 0 ? known : [{ id: "", name, email, replyTo: null, bcc: null, textSignature: "", htmlSignature: "", mayDelete: false, isOwn: true }];
}

export const signatureHtml = ({ htmlSignature, textSignature }: Signature) => (htmlSignature ? htmlOf(cleaned(htmlSignature)) : textSignature && linesOf(textSignature));

/** With the line that tells programs where it begins. */
export function signatureText({ htmlSignature, textSignature }: Identity): string {
  const text = (textSignature || textOf(htmlSignature)).trim();
  return text && `\n\n-- \n${text.replace(/^-- ?\n/, "")}`;
}

export const writerOf = ({ id, name, email, replyTo }: Identity) => ({ identityId: id, from: { name, email }, replyTo: replyTo ?? [] });
