import { useEffect, useState } from "react";

import { markedByUser, noteRead } from "../actions";
import type { Account, Email } from "../data/account";
import { markReadPolicy } from "../mailboxes";
import { PendingReads } from "../pending-reads";

/** Returns the function to which a conversation reports the unread messages that it displays. */
export function useMarkRead(account: Account, isActive: boolean): (emails: Email[]) => void {
  const markRead = (ids: string[]) =>
    void noteRead(
      account,
      ids.flatMap((id) => account.email(id) ?? []),
    );
  const [reads] = useState(() => new PendingReads(markRead));
  useEffect(() => {
    if (!isActive) return;
    const unsubscribe = markedByUser.subscribe(() => reads.cancel(markedByUser.get()));
    return () => {
      unsubscribe();
      reads.leave();
    };
  }, [reads, isActive]);
  return (emails) =>
    reads.show(
      emails.map(({ id }) => id),
      markReadPolicy(account),
    );
}
