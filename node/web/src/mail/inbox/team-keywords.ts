// The keywords that assign and close the conversations of a team inbox.
import type { Email, Role } from "./data/account";

export const CLOSED = "$closed";
export const ASSIGNED = "$assigned";
const ASSIGNEE_PREFIX = "$assignee-";

/** Messages in these folders need no work, so they keep no conversation open. */
export const SETTLED_ROLES: Role[] = ["sent", "drafts", "archive", "trash", "junk"];

/** A principal id is the letter `a` and the account id. */
export const assigneeKeyword = (principalId: string): string =>
  ASSIGNEE_PREFIX + principalId.slice(1);

type Keywords = Pick<Email, "keywords">;

/** Returns the principal id that the newest message with an assignee names. */
export function assigneeOf(thread: Keywords[]): string | undefined {
  const keywords = thread.flatMap(({ keywords }) => Object.keys(keywords));
  const found = keywords.filter((keyword) => keyword.startsWith(ASSIGNEE_PREFIX)).at(-1);
  return found && `a${found.slice(ASSIGNEE_PREFIX.length)}`;
}

export function isClosed<T extends Keywords>(
  thread: T[],
  isSettled: (email: T) => boolean,
): boolean {
  const hasKeyword = ({ keywords }: T): boolean => !!keywords[CLOSED];
  const active = thread.filter((email) => !isSettled(email));
  return active.length > 0 ? active.every(hasKeyword) : thread.some(hasKeyword);
}
