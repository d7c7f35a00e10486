// Tells the other members of a team inbox that this user is replying.
import { ignoreRefusal } from "../compose/draft-location";
import { calls, type Got } from "../jmap/client";
import type { ConversationRecord, ReplyMark } from "./colleagues";

export interface ThreadAddress {
  accountId: string;
  threadId: string;
}

type Mark = Omit<ReplyMark, "member">;

const TIMEOUT = 15_000;

/** Requests are sent in order, so that a renewal cannot overtake the end of a mark. */
let previous: Promise<unknown> = Promise.resolve();

/**
 * Sets or removes the user's mark, and then reads the conversation. Of two members who do this at
 * the same time, at least one sees the other. The result is `undefined` outside a team inbox.
 */
export function setMark(
  { accountId, threadId }: ThreadAddress,
  replyState: Mark | null,
): Promise<ConversationRecord | undefined> {
  const send = async (): Promise<ConversationRecord | undefined> => {
    const responses = await calls<[unknown, Got<ConversationRecord>]>(
      [
        ["Conversation/set", { accountId, update: { [threadId]: { replyState } } }],
        ["Conversation/get", { accountId, ids: [threadId] }],
      ],
      // The mark is also removed while the page is being closed.
      { keepalive: true, signal: AbortSignal.timeout(TIMEOUT) },
    ).catch(ignoreRefusal);
    return responses?.[1].list[0];
  };
  const result = previous.then(send);
  previous = result.catch(() => undefined);
  return result;
}
