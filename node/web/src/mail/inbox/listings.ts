import { preferences } from "../preferences";
import { accountOf } from "./data/account";
import { folderListing, type Listing, listingOf } from "./data/listing";
import type { Place } from "./place";
import { filterOf, foldersOf, termsOf } from "./search/terms";

/** The list that is shown at a place. */
export function listingAt({ accountId, folder, words }: Place): Listing {
  const account = accountOf(accountId);
  if (words === undefined) return folderListing(account, folder, preferences().conversations && (account.folder(folder)?.role ?? folder) !== "drafts");
  const terms = termsOf(words);
  let searched: { among: unknown; ids: Set<string> } | undefined;
  const holds = (id: string) => {
    if (!searched || searched.among !== account.toldFolders()) searched = { among: account.toldFolders(), ids: foldersOf(terms, account) };
    return searched.ids.has(id);
  };
  // each result is one message, with its own folder and the words that were found in it
  return listingOf(account, { key: `search ${words}`, collapse: false, needsFolders: true, filter: () => filterOf(terms, account), holds });
}
