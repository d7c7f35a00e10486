// What is known of a message only after reading it.
import { useQuery } from "@tanstack/react-query";

import { language } from "../../../shared/language";
import type { Address } from "../../compose/open";
import { call, type Got, isPassing, problemOf } from "../../jmap/client";

export interface Attached { blobId: string; name: string | null; type: string; size: number }

export interface Details {
  id: string;
  sender: Address[] | null;
  replyTo: Address[] | null;
  bcc: Address[] | null;
  files: Attached[];
  trust: { sender: "proven" | "failed" | "unproven" | "unchecked"; domain: string | null; isNamedLikeColleague: boolean };
  rating: { isJunk: boolean; points: number; by: string; name: string | null; text: string; reasons: { name: string; points: number; text: string }[] } | null;
  remotePictures: "none" | "blocked" | "forbidden";
  invitation: { uid: string; method: string | null; blobId: string } | null;
}
export const DETAILS = ["sender", "replyTo", "bcc", "files", "trust", "rating", "remotePictures", "invitation"];

async function detailsOf(accountId: string, id: string): Promise<Details> {
  try {
    const [details] = (await call<Got<Details>>("Email/get", { accountId, ids: [id], properties: DETAILS })).list;
    if (!details) throw problemOf({ type: "notFound" });
    return details;
  } catch (error) {
    const kept = isPassing(error) && (await import("../../offline/shelf").then((shelf) => shelf.restoreDetails(accountId, id)).catch(() => undefined));
    if (!kept) throw error;
    return kept;
  }
}

export const useDetails = (accountId: string, id: string) =>
  useQuery({ queryKey: ["email-details", accountId, id], queryFn: () => detailsOf(accountId, id), staleTime: Infinity, networkMode: "always", refetchOnReconnect: true });

/** The address of the sanitised text of a message. */
export function viewAddress(accountId: string, id: string, options: Record<string, number | boolean> = {}): string {
  const chosen = Object.entries(options).filter(([, value]) => value).map(([name, value]) => `&${name}=${Number(value)}`);
  return `/jmap/view/${accountId}/${encodeURIComponent(id)}?lang=${language === "de" ? "de" : "en"}${chosen.join("")}`;
}
