// Identifies the mailboxes that a tab reports on.
import { useJmapSession } from "../jmap/session";
import { type Account, accountOf } from "./data/account";
import { place } from "./place";

/** Returns the user's own mailbox, and the shared or delegated mailbox that is open, if any. */
export function watchedAccounts(): Account[] {
  return [...new Set([accountOf(), accountOf(place.get().accountId)])];
}

export function watchedUnreadCount(): number {
  return watchedAccounts().reduce(
    (sum, account) => sum + (account.folder("inbox")?.unreadEmails ?? 0),
    0,
  );
}

/** Returns the name of a shared or delegated mailbox, and `undefined` for the user's own. */
export function useMailboxName(account: Account): string | undefined {
  const isOwn = account === accountOf();
  const session = useJmapSession(false);
  return isOwn ? undefined : (account.name ?? session?.accounts[account.id]?.name);
}
