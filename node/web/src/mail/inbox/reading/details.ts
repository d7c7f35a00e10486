// What is known of a message only after reading it.
import { useQuery } from "@tanstack/react-query";

import { language } from "../../../shared/language";
import type { Address } from "../../compose/open";
import { call, type Got, isPassing, problemOf } from "../../jmap/client";
import { orStoredAfter, READING_TIMEOUT } from "../../offline/stalled";

export interface Attached { blobId: string; name: string | null; type: string; size: number }

/** `reason` is null if the signature is valid and trusted. */
export interface SmimeSignature { reason: string | null; revocationChecked?: boolean; signer: { name: string | null; addresses: string[]; issuer: string | null } | null }

/** The properties that stored and attached messages have in common. Header fields are optional, because older offline copies lack them. */
export interface Content {
  blobId?: string;
  files: Attached[];
  smimeSignature?: SmimeSignature | null;
  invitation?: { uid: string; method: string | null; blobId: string } | null;
  "header:Content-Type:asText"?: string | null;
}

export interface Details extends Content {
  id: string;
  sender: Address[] | null;
  replyTo: Address[] | null;
  bcc: Address[] | null;
  trust: { sender: "proven" | "failed" | "unproven" | "unchecked"; domain: string | null; isNamedLikeColleague: boolean; isExternal?: boolean };
  rating: { isJunk: boolean; points: number; by: string; name: string | null; text: string; reasons: { name: string; points: number; text: string }[] } | null;
  remotePictures: "none" | "blocked" | "forbidden";
  importance?: "low" | "normal" | "high";
  "header:List-Unsubscribe:asURLs"?: string[] | null;
  "header:List-Id:asText"?: string | null;
  "header:Disposition-Notification-To:asAddresses"?: Address[] | null;
  oneClickUnsubscribe?: string | null;
  isPrivate?: boolean;
  size?: number;
  messageId?: string[] | null;
  references?: string[] | null;
}
export const DETAILS = [
  "sender", "replyTo", "bcc", "files", "smimeSignature", "trust", "rating", "remotePictures", "invitation", "isPrivate",
  "header:Content-Type:asText", "importance", "header:List-Unsubscribe:asURLs",
  "size", "messageId", "references",
  "blobId", "oneClickUnsubscribe", "header:List-Id:asText", "header:Disposition-Notification-To:asAddresses",
];

const storedDetails = async (accountId: string, id: string) =>
  (await (await import("../../offline/shelf")).restoreDetails(accountId, id)) ?? (await import("../../offline/attachments")).detailsWithAttachment(accountId, id);

async function detailsOf(accountId: string, id: string): Promise<Details> {
  try {
    const [details] = (await call<Got<Details>>("Email/get", { accountId, ids: [id], properties: DETAILS })).list;
    if (!details) throw problemOf({ type: "notFound" });
    return details;
  } catch (error) {
    const kept = isPassing(error) && (await storedDetails(accountId, id).catch(() => undefined));
    if (!kept) throw error;
    return kept;
  }
}

export const useDetails = (accountId: string, id: string) =>
  useQuery({ queryKey: ["email-details", accountId, id], queryFn: () => orStoredAfter(READING_TIMEOUT, detailsOf(accountId, id), () => storedDetails(accountId, id)),
    staleTime: Infinity, networkMode: "always", refetchOnReconnect: true });

/** The address of the sanitised text of a message. */
export function viewAddress(accountId: string, id: string, options: Record<string, number | boolean> = {}): string {
  const chosen = Object.entries(options).filter(([, value]) => value).map(([name, value]) => `&${name}=${Number(value)}`);
  return `/jmap/view/${accountId}/${encodeURIComponent(id)}?lang=${language}${chosen.join("")}`;
}
