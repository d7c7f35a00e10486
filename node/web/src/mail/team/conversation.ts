// The members' record of a conversation: its notes, the authors of its replies, and who is replying.
import { queryOptions } from "@tanstack/react-query";

import { call, type Got } from "../jmap/client";
import { onNews } from "../jmap/news";
import { queries } from "../queries";
import type { ConversationRecord } from "./colleagues";

const KEY = "team-conversation";

export const refreshConversations = (accountId?: string): Promise<void> =>
  queries.invalidateQueries({ queryKey: accountId ? [KEY, accountId] : [KEY] });

// A new email can be a reply whose author is already recorded.
onNews(["Conversation", "Email"], (accountId) => void refreshConversations(accountId));

async function load(accountId: string, threadId: string): Promise<ConversationRecord | null> {
  const request = { accountId, ids: [threadId] };
  return (await call<Got<ConversationRecord>>("Conversation/get", request)).list[0] ?? null;
}

/** The server announces no change when a mark expires, so the record is read again then. */
function untilFirstExpiry(record: ConversationRecord | null | undefined): number | false {
  const seconds = record?.replying.map((mark) => mark.seconds) ?? [];
  return seconds.length > 0 && (Math.min(...seconds) + 1) * 1000;
}

export const conversationQuery = (
  accountId: string,
  threadId: string,
): ReturnType<typeof queryOptions<ConversationRecord | null>> =>
  queryOptions<ConversationRecord | null>({
    queryKey: [KEY, accountId, threadId],
    queryFn: () => load(accountId, threadId),
    staleTime: 0,
    networkMode: "always",
    refetchInterval: ({ state }) => untilFirstExpiry(state.data),
  });
