// The favourite folders, which the sidebar lists above the mailboxes.
import type { Account, Folder } from "../data/account";

/** Refers to a folder by its ID, which renaming or moving the folder does not change. */
export interface Favourite {
  accountId: string;
  folderId: string;
}

const refersTo = (favourite: Favourite, { accountId, folderId }: Favourite): boolean =>
  favourite.accountId === accountId && favourite.folderId === folderId;

export function isFavourite(favourites: Favourite[], folder: Favourite): boolean {
  return favourites.some((favourite) => refersTo(favourite, folder));
}

export function toggleFavourite(favourites: Favourite[], folder: Favourite): Favourite[] {
  return isFavourite(favourites, folder)
    ? favourites.filter((favourite) => !refersTo(favourite, folder))
    : [...favourites, folder];
}

/** Omits the favourites that do not exist in `accounts`. They stay stored, because access can return. */
export function resolveFavourites(
  favourites: Favourite[],
  accounts: Account[],
): { account: Account; folder: Folder }[] {
  return favourites.flatMap(({ accountId, folderId }) => {
    const account = accounts.find(({ id }) => id === accountId);
    const folder = account?.folder(folderId);
    return account && folder ? [{ account, folder }] : [];
  });
}
