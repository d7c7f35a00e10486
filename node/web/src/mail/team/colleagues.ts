// Says what colleagues are doing in a conversation.
import { t } from "../../shared/language";
import type { Member } from "../inbox/data/shared-settings";

export interface Note {
  id: string;
  author: Member;
  createdAt: string;
  text: string;
}

export interface ReplyMark {
  member: Member;
  state: "writing" | "sending";
  /** The time until the mark expires. */
  seconds: number;
}

export interface ConversationRecord {
  notes: Note[];
  /** The members who sent messages of the conversation, by email id. */
  authors: Record<string, Member | undefined>;
  /** The marks of the other members. */
  replying: ReplyMark[];
}

export function describeMark({ member: { name }, state }: ReplyMark): string {
  return state === "sending"
    ? t("{name} is sending a reply.", { name })
    : t("{name} is writing a reply.", { name });
}

/** What the writer of a reply has seen, or has been warned of. */
export interface Known {
  knownIds: string[];
  /** The members whose reply was on its way. */
  knownSenders?: string[];
  /** Whether the writer has been told that the message is marked as answered. */
  knowsAnswered?: boolean;
}

export const sendersOf = ({ replying }: ConversationRecord): Member[] =>
  replying.filter(({ state }) => state === "sending").map(({ member }) => member);

/** Returns a warning if a colleague's reply, of which the user does not know, is ahead. */
export function colleagueWarning(
  record: ConversationRecord,
  { knownIds, knownSenders = [] }: Known,
  userId: string,
): string | undefined {
  const newAuthors = Object.entries(record.authors).flatMap(([id, author]) =>
    author && author.id !== userId && !knownIds.includes(id) ? [author] : [],
  );
  if (newAuthors.length > 0) {
    const { name } = newAuthors[0];
    return t("{name} replied while you were writing. Yours has not been sent.", { name });
  }
  const sender = sendersOf(record).find(({ id }) => !knownSenders.includes(id));
  return (
    sender &&
    t("{name} was already sending a reply. Yours has not been sent.", { name: sender.name })
  );
}
