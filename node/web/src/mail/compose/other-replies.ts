// Loads the thread of the message that a draft answers, to find the replies of others.
import { calls, from, type Got } from "../jmap/client";
import type { Known } from "../team/colleagues";
import { ignoreRefusal } from "./draft-location";

/** The message that a draft answers, and the messages of its thread that the author has seen. */
export interface RepliedMessage extends Known {
  accountId: string;
  emailId: string;
  threadId: string;
  /** The Message-IDs of the replies that the author has sent since this one was begun. */
  ownReplies?: string[];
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
