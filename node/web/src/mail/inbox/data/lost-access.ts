// Closes and forgets a mailbox that is no longer shared with the user.
import { problemOf } from "../../jmap/client";
import { notify } from "../../notices";
import { queries } from "../../queries";
import { go, isMail, place } from "../place";
import { accounts, changed } from "./account";
import { listings } from "./listing";

export function forgetAccount(id: string): void {
  const here = place.get();
  // A message in a window of its own reports the loss itself.
  if (here.view) return;
  accounts.delete(id);
  for (const [key, { parts }] of listings) {
    if (parts.some(({ account }) => account.id === id)) listings.delete(key);
  }
  queries.removeQueries({ predicate: ({ queryKey }) => queryKey[1] === id });
  void queries.invalidateQueries({ queryKey: ["identities"] });
  if (here.accountId === id && isMail(location.pathname)) {
    go({ folder: "inbox" }, true);
    notify({ text: problemOf({ type: "accountNotFound" }).message });
  } else if (here.accountId === id) {
    place.set({ folder: "inbox" });
  }
  changed();
}
