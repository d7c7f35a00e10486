// Decides whether cancelling a reply leaves its original unanswered.
import type { ThreadEmail, ThreadState } from "../compose/other-replies";

/** Returns the message that only the draft has answered, and that is still marked as answered. */
export function unansweredOriginal(
  { emails, sentFolderId }: ThreadState,
  draftId: string,
): ThreadEmail | undefined {
  const repliesTo = (reply: ThreadEmail | undefined, original: ThreadEmail): boolean =>
    !!reply?.inReplyTo?.some((id) => original.messageId?.includes(id));
  const draft = emails.find(({ id }) => id === draftId);
  const original = emails.find((email) => email.keywords.$answered && repliesTo(draft, email));
  if (!original || !sentFolderId) return undefined;
  const isSent = ({ id, mailboxIds }: ThreadEmail): boolean =>
    id !== draftId && mailboxIds[sentFolderId];
  return emails.some((email) => isSent(email) && repliesTo(email, original)) ? undefined : original;
}
