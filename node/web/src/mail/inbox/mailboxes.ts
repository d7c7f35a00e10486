// Distinguishes the user's own mailbox from shared and delegated ones.
import { start } from "../../shared/start";
import { type JmapSession, useJmapSession } from "../jmap/session";
import { preferences } from "../preferences";
import { type Account, accountOf, type Folder, isSnoozedFolder } from "./data/account";
import type { MarkReadPolicy } from "./pending-reads";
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

/** Returns the display name of any mailbox, or its address while the name is unknown. */
export function mailboxName(account: Account, session: JmapSession | undefined): string {
  if (account === accountOf()) return start.session!.display_name || start.session!.mail;
  return account.name || (session?.accounts[account.id]?.name ?? "");
}

export function markReadPolicy(account: Account): MarkReadPolicy {
  return preferences()[account === accountOf() ? "markRead" : "markReadInOthers"];
}

/** Returns whether the folder is a public or shared one into which the user may write a post. */
export function mayPost(account: Account, folder: Folder): boolean {
  const isOrdinary = !folder.role && !isSnoozedFolder(folder);
  return account !== accountOf() && isOrdinary && !!folder.myRights.mayAddItems;
}
