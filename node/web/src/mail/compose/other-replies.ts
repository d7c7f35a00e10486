// Detects that a message was answered by someone else while a reply to it was being written.
import { calls, from, type Got } from "../jmap/client";
import type { Known } from "../team/colleagues";
import { ignoreRefusal } from "./draft-location";

/** The message that a draft answers, and the messages of its thread that the author has seen. */
export interface RepliedMessage extends Known {
  accountId: string;
  emailId: string;
  threadId: string;
}

export interface ThreadEmail {
  id: string;
  messageId: string[] | null;
  inReplyTo: string[] | null;
  mailboxIds: Record<string, boolean>;
  keywords: Record<string, boolean>;
  receivedAt: string;
}

export interface ThreadState {
  emails: ThreadEmail[];
  sentFolderId: string | undefined;
}

export async function loadThread(
  accountId: string,
  threadId: string,
  init?: RequestInit,
): Promise<ThreadState> {
  const properties = ["messageId", "inReplyTo", "mailboxIds", "keywords", "receivedAt"];
  const responses = await calls<
    [unknown, Got<ThreadEmail>, Got<{ id: string; role: string | null }>]
  >(
    [
      ["Thread/get", { accountId, ids: [threadId] }],
      ["Email/get", { accountId, "#ids": from(0, "Thread/get", "/list/*/emailIds"), properties }],
      ["Mailbox/get", { accountId, ids: null, properties: ["role"] }],
    ],
    init,
  ).catch(ignoreRefusal);
  return {
    emails: responses?.[1].list ?? [],
    sentFolderId: responses?.[2].list.find(({ role }) => role === "sent")?.id,
  };
}

/** A draft is never known, because some clients send it without changing its id. */
export const idsOfNonDrafts = (
  emails: { id: string; keywords: Record<string, boolean | undefined> }[],
): string[] => emails.filter(({ keywords }) => !keywords.$draft).map(({ id }) => id);

/**
 * Returns whether the message is marked as answered although its thread shows no reply. A reply that
 * is scheduled, or was sent from a personal address, is stored in its author's mailbox.
 */
export function hasHiddenReply(
  { emails }: ThreadState,
  { emailId, knowsAnswered }: RepliedMessage,
): boolean {
  const original = emails.find(({ id }) => id === emailId);
  if (knowsAnswered || !original?.keywords.$answered) return false;
  const isReply = ({ keywords, inReplyTo }: ThreadEmail): boolean =>
    !keywords.$draft && !!inReplyTo?.some((id) => original.messageId?.includes(id));
  return !emails.some(isReply);
}

/**
 * Returns whether the message has a reply that the author has not seen. The keyword reveals a reply
 * that is stored in another mailbox, and Sent reveals one to a message that was answered before.
 */
export function hasNewReply(
  { emails, sentFolderId }: ThreadState,
  { emailId, knownIds }: RepliedMessage,
  wasUnanswered: boolean,
): boolean {
  const original = emails.find(({ id }) => id === emailId);
  if (!original) return false;
  if (wasUnanswered && original.keywords.$answered) return true;
  const isSentReply = ({ mailboxIds, inReplyTo }: ThreadEmail): boolean =>
    !!sentFolderId &&
    mailboxIds[sentFolderId] &&
    !!inReplyTo?.some((id) => original.messageId?.includes(id));
  return emails.some((email) => isSentReply(email) && !knownIds.includes(email.id));
}
