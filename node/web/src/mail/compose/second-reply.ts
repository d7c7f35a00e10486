// Decides whether a reply would be the second one. It is loaded only for sending.
import type { Draft } from "./draft";
import type { RepliedMessage, ThreadEmail, ThreadState } from "./other-replies";

/** Returns the message if it is marked as answered, and the author has not been warned of that. */
export function answeredOriginal(
  { emails }: ThreadState,
  { emailId, knowsAnswered }: RepliedMessage,
): ThreadEmail | undefined {
  const original = emails.find(({ id }) => id === emailId);
  return !knowsAnswered && original?.keywords.$answered ? original : undefined;
}

/**
 * Returns whether the message is marked as answered although its thread shows no reply. A reply that
 * is scheduled, or was sent from a personal address, is stored in its author's mailbox.
 */
export function hasHiddenReply(thread: ThreadState, replied: RepliedMessage): boolean {
  const original = answeredOriginal(thread, replied);
  if (!original) return false;
  const isReply = ({ keywords, inReplyTo }: ThreadEmail): boolean =>
    !keywords.$draft && !!inReplyTo?.some((id) => original.messageId?.includes(id));
  return !thread.emails.some(isReply);
}

/**
 * Returns whether the message has a reply that the author has not seen. The keyword reveals a reply
 * that is stored in another mailbox, and Sent reveals one to a message that was answered before.
 */
export function hasNewReply(
  { emails, sentFolderId }: ThreadState,
  { emailId, knownIds, ownReplies = [] }: RepliedMessage,
  wasUnanswered: boolean,
): boolean {
  const original = emails.find(({ id }) => id === emailId);
  if (!original) return false;
  if (wasUnanswered && original.keywords.$answered) return true;
  const isSentReply = ({ mailboxIds, inReplyTo }: ThreadEmail): boolean =>
    !!sentFolderId &&
    mailboxIds[sentFolderId] &&
    !!inReplyTo?.some((id) => original.messageId?.includes(id));
  const isKnown = ({ id, messageId }: ThreadEmail): boolean =>
    knownIds.includes(id) || !!messageId?.some((one) => ownReplies.includes(one));
  return emails.some((email) => isSentReply(email) && !isKnown(email));
}

type Reply = Pick<Draft, "messageId" | "repliesTo" | "sending" | "source">;

/** Returns whether `other` belongs to the same conversation and must be sent first. */
export function isAhead(other: Reply, { repliesTo, sending }: Reply): boolean {
  if (!repliesTo || !sending?.queuedAt || !other.sending?.queuedAt) return false;
  const { accountId, threadId } = other.repliesTo ?? {};
  const isRelated = accountId === repliesTo.accountId && threadId === repliesTo.threadId;
  return isRelated && other.sending.queuedAt < sending.queuedAt;
}

/** Returns the change by which a draft knows of a reply that its own author has just sent. */
export function afterOwnReply({ repliesTo }: Reply, sent: Reply): Partial<Reply> | undefined {
  const { accountId, emailId } = sent.repliesTo ?? {};
  if (!repliesTo || repliesTo.accountId !== accountId || repliesTo.emailId !== emailId)
    return undefined;
  const ownReplies = [...(repliesTo.ownReplies ?? []), sent.messageId];
  // Without `source`, undoing this reply leaves the mark of the first.
  return { repliesTo: { ...repliesTo, ownReplies, knowsAnswered: true }, source: undefined };
}
