// Merges the search results of several mailboxes, newest first. Each mailbox is read page by page.

export interface Hit {
  id: string;
  receivedAt: string;
}

/** The results of one mailbox that have been read so far, newest first. */
export interface Results {
  hits: Hit[];
  isComplete: boolean;
}

export interface Merged<T> {
  hits: Hit[];
  /** The mailboxes whose next page could contain the next hit. */
  exhausted: T[];
}

/** Message IDs are unique only within a mailbox, so the ID of a row also names the account. */
export const mergedId = (accountId: string, emailId: string): string => `${accountId}-${emailId}`;

export function parseMergedId(id: string): { accountId?: string; emailId: string } {
  const [, accountId, emailId = id] = /^(a[0-9a-f]{32})-(.+)/.exec(id) ?? [];
  return { accountId, emailId };
}

/** Returns the hits whose positions are certain, whatever the unread pages contain. */
export function mergeResults<T extends Results>(mailboxes: T[]): Merged<T> {
  const cursors = mailboxes.map((results) => ({ results, index: 0 }));
  const hits: Hit[] = [];
  for (;;) {
    const exhausted = cursors
      .filter(({ results, index }) => index === results.hits.length && !results.isComplete)
      .map(({ results }) => results);
    const remaining = cursors.filter(({ results, index }) => index < results.hits.length);
    if (exhausted.length > 0 || remaining.length === 0) return { hits, exhausted };
    const newest = remaining.reduce((a, b) =>
      b.results.hits[b.index].receivedAt > a.results.hits[a.index].receivedAt ? b : a,
    );
    hits.push(newest.results.hits[newest.index]);
    newest.index += 1;
  }
}
