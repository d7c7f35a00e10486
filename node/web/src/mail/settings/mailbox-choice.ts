// Relates the address of a settings page to the mailbox that the page shows.
import type { Home } from "../../shared/parts/sharing/home";

/** Returns the account that the query string names, or else the user's own. */
export function chosenAccount(search: string, ownId: string): string {
  const id = new URLSearchParams(search).get("mailbox") ?? "";
  return /^a[0-9a-f]{32}$/.test(id) ? id : ownId;
}

/** Returns the API path below which the settings of a JMAP account are. */
export function homeOf(accountId: string, ownId: string): Home {
  return accountId === ownId ? "/session" : `/session/mailboxes/${accountId.slice(1)}`;
}
