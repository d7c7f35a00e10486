// The code for a search in all mailboxes is not part of the first screen. It registers itself here.
import { use } from "react";

import type { Commands } from "../commands";
import type { Account } from "../data/account";
import type { Listing, Source } from "../data/listing";

interface AllMailboxes {
  listingOf?: (origin: Account, sourceIn: (account: Account) => Source) => Listing;
  combineCommands?: (all: Commands[]) => Commands;
}

export const allMailboxes: AllMailboxes = {};

let loading: Promise<unknown> | undefined;

export const loadScope = () => import("./scope");

/** Suspends only if the address names the scope before the buttons that choose it are loaded. */
export function useAllMailboxes(isNeeded: boolean): void {
  if (isNeeded && !allMailboxes.listingOf) use((loading ??= loadScope()));
}
