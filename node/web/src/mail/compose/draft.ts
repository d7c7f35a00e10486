// A message that is being written, and what the node is told of it.
import type { Address } from "./open";
import type { RepliedMessage } from "./other-replies";
import { outgoing, textOf } from "./html";

export type Field = "to" | "cc" | "bcc";

/** Matches the reply prefixes that mail clients write in the supported languages. French has a space before the colon. */
export const REPLY_PREFIXES = /^((re?|aw|antw|odp)\s?:\s*)+/i;

export const FIELDS: Field[] = ["to", "cc", "bcc"];

/** An attached file, or with `cid` a picture of the text. Its bytes are in the browser, at the node, or both. */
export interface Piece { key: string; name: string; type: string; charset?: string; size: number; cid?: string; blobId?: string }

export type Importance = "high" | "low";

/** What people see of a draft. */
export interface Content extends Record<Field, Address[]> {
  identityId: string;
  from: Address;
  replyTo: Address[];
  /** What stands in the fields and is no address yet. */
  typed: Partial<Record<Field, string>>;
  subject: string;
  isPlain: boolean;
  /** Text or HTML. Pictures have `data-cid` and no `src`. */
  body: string;
  pieces: Piece[];
  importance?: Importance;
  /** Whether the user has made the draft private, or it quotes or continues a private message. */
  isPrivate?: boolean;
  requestsReceipt?: boolean;
}

export interface Draft extends Content {
  id: string;
  /** Where it is saved. */
  accountId: string;
  /** The sender is new, so the next save chooses the mailbox. */
  hasNewSender?: boolean;
  /** The version in the previous mailbox, which is destroyed once the draft is stored in this one. */
  movedFrom?: { accountId: string; emailId: string };
  /** The same in each saved version: by it those are found of which no answer has told. */
  messageId: string;
  inReplyTo?: string[];
  references?: string[];
  /** The message that is marked when this one goes. */
  source?: { accountId: string; emailId: string; keyword: string };
  /** The message that is answered, if that was begun without the node: its ids are asked for with the first save. */
  answers?: { accountId: string; emailId: string };
  repliesTo?: RepliedMessage;
  /** When a draft that was opened offline had been saved. Its original is looked up before it is sent. */
  unlinkedSince?: string;
  /** Why sending was stopped because of another reply. The user must confirm it. */
  colleagueWarning?: string;
  /** Counts changes. */
  version: number;
  /** The one that the node has, and as what. */
  saved: number;
  emailId?: string;
  /** What it was opened from. That has another `messageId`, which copies made by other programs may share. */
  firstId?: string;
  /** There may be other versions at the node. */
  isUntidy?: boolean;
  /** The stored version was changed, sent or deleted elsewhere, so sending this text needs a confirmation. */
  isSuperseded?: boolean;
  /** The editor is closed, and the node does not know all yet. */
  end?: "closed" | "discarded";
  /** "Send" was pressed. Once it is `submitted` it may have gone, and nothing is changed until that is known. */
  sending?: { at?: string; submitted?: boolean; queuedAt?: number };
}

export const randomId = () => Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");

export type Ids = Record<"messageId" | "inReplyTo" | "references", string[] | null | undefined>;

/** The first, and so many of the last. */
const REFERENCES = 20;

/** What puts an answer into the conversation of a message. */
export function following(source: Partial<Ids>) {
  const all = [...(source.references ?? source.inReplyTo ?? []), ...(source.messageId ?? [])];
  const references = all.filter((_, at) => at === 0 || at >= all.length - REFERENCES);
  return { inReplyTo: source.messageId ?? undefined, references: references.length > 0 ? references : undefined };
}

export const filesOf = (draft: Content) => draft.pieces.filter((piece) => !piece.cid);

/** Pictures that were taken out of the text stay at hand for Ctrl+Z, and are not sent. */
export const usedPieces = (draft: Content) => draft.pieces.filter(({ cid }) => !cid || (!draft.isPlain && draft.body.includes(`data-cid="${cid}"`)));

/** For `Email/set`. Pieces that the node does not have yet are left out. */
export function emailOf(draft: Draft, folder: string) {
  // the node takes unfinished addresses, unless they could be read as something else
  const people = (all: Address[]) => all.map(({ name, email }) => ({ name: name || null, email: email.replace(/[\s<>(),;:"\\]/g, "").replace(/^@+/, "") })).filter(({ email }) => email);
  const fields = [...FIELDS, "replyTo" as const].map((field) => [field, people(draft[field])] as const).filter(([, all]) => all.length > 0);
  const part = (partId: string) => [{ partId, type: `text/${partId}` }];
  const text = { plain: { value: draft.isPlain ? draft.body : textOf(draft.body) } };
  const attachments = usedPieces(draft).filter(({ blobId }) => blobId)
    .map(({ blobId, name, type, charset, cid }) => ({ blobId, name, type, charset, cid, disposition: cid ? "inline" : "attachment" }));
  return {
    mailboxIds: { [folder]: true },
    keywords: { $draft: true, $seen: true },
    from: [draft.from],
    ...Object.fromEntries(fields),
    subject: draft.subject,
    sentAt: draft.sending?.at,
    messageId: [draft.messageId],
    inReplyTo: draft.inReplyTo,
    references: draft.references,
    // Outlook reads Importance (RFC 2156), and Thunderbird and Apple Mail read X-Priority.
    "header:Importance:asText": draft.importance,
    "header:X-Priority:asText": draft.importance && { high: "1", low: "5" }[draft.importance],
    "header:Sensitivity:asText": draft.isPrivate ? "Private" : undefined,
    "header:Disposition-Notification-To:asAddresses": draft.requestsReceipt ? [draft.from] : undefined,
    textBody: part("plain"),
    ...(draft.isPlain ? { bodyValues: text } : { htmlBody: part("html"), bodyValues: { ...text, html: { value: outgoing(draft.body) } } }),
    attachments: attachments.length > 0 ? attachments : undefined,
  };
}
