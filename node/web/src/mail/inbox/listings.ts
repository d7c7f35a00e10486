import { preferences } from "../preferences";
import { type Account, accountOf } from "./data/account";
import { type Comparator, folderSource, type Listing, listingOf, NEWEST_FIRST, type Source } from "./data/listing";
import { LABEL_PREFIX } from "./label-keywords";
import type { Place, QuickFilter, SortOrder } from "./place";
import { allMailboxes } from "./search/all-mailboxes";
import { type Filter, filterOf, foldersOf } from "./search/filter";
import { termsOf } from "./search/terms";
import { teamSource } from "./team-views";

export const STARRED = "starred";

const CONDITIONS: Record<QuickFilter, Filter> = { unread: { notKeyword: "$seen" }, starred: { hasKeyword: "$flagged" }, attachments: { hasAttachment: true } };
const COMPARATORS: Record<SortOrder, Comparator[]> = {
  oldest: [{ property: "receivedAt", isAscending: true }],
  from: [{ property: "from", isAscending: true }, ...NEWEST_FIRST],
  to: [{ property: "to", isAscending: true }, ...NEWEST_FIRST],
  subject: [{ property: "subject", isAscending: true }, ...NEWEST_FIRST],
  size: [{ property: "size", isAscending: false }, ...NEWEST_FIRST],
};

/** Each result is one message, with its own folder and the words that were found in it. */
function searchSource(account: Account, words: string): Source {
  const terms = termsOf(words);
  let searched: { among: unknown; ids: Set<string> } | undefined;
  const holds = (id: string) => {
    if (!searched || searched.among !== account.toldFolders()) searched = { among: account.toldFolders(), ids: foldersOf(terms, account) };
    return searched.ids.has(id);
  };
  return { key: `search ${words}`, collapse: false, needsFolders: true, isSearch: true, isSnapshot: true, filter: () => filterOf(terms, account), holds };
}

/** Lists the messages that have a keyword, in all folders except Trash and Junk. */
function keywordSource(account: Account, keyword: string): Source {
  const excluded = () => ["trash", "junk"].flatMap((role) => account.folder(role)?.id ?? []);
  const filter = () => ({ hasKeyword: keyword, inMailboxOtherThan: excluded() });
  return { key: `keyword ${keyword}`, collapse: false, needsFolders: true, filter, holds: (id) => !excluded().includes(id) };
}

/** The rows are single messages, because the newest message of a conversation may not be the one that matches or that decides the order. */
function refine(source: Source, filter: QuickFilter | undefined, sort: SortOrder | undefined): Source {
  return {
    ...source, key: `${source.key} ${filter} ${sort}`, collapse: false, needsFolders: true, isFiltered: !!filter || source.isFiltered,
    isSnapshot: source.isSnapshot || filter === "unread",
    sort: sort && COMPARATORS[sort],
    filter: filter ? () => ({ operator: "AND", conditions: [source.filter(), CONDITIONS[filter]] }) : source.filter,
  };
}

function sourceAt(account: Account, { folder, words, teamView }: Place): Source {
  if (words !== undefined) return searchSource(account, words);
  if (folder === STARRED || folder.startsWith(LABEL_PREFIX)) return keywordSource(account, folder === STARRED ? "$flagged" : folder);
  const source = folderSource(account, folder, preferences().conversations && (account.folder(folder)?.role ?? folder) !== "drafts");
  return teamView ? teamSource(account, source, teamView) : source;
}

/** The list that is shown at a place. */
export function listingAt(place: Place): Listing {
  const account = accountOf(place.accountId);
  const sort = place.scope ? undefined : place.sort;
  const sourceIn = (one: Account) => (place.filter || sort ? refine(sourceAt(one, place), place.filter, sort) : sourceAt(one, place));
  return (place.scope && allMailboxes.listingOf?.(account, sourceIn)) || listingOf(account, sourceIn(account));
}
