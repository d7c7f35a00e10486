// Where in the mail one is. The address says it: /mail[/account]/folder[/message], and /mail[/account]/search[/message]#q=words.
// The fragment also holds the filter and the sort order.
import { ownAccount } from "../jmap/session";
import { history } from "../shell/address";
import { signal } from "../shell/signal";

export const QUICK_FILTERS = ["unread", "starred", "attachments"] as const;
export const SORT_ORDERS = ["oldest", "from", "to", "subject", "size"] as const;
export const TEAM_VIEWS = ["open", "mine", "unassigned"] as const;
export type TeamView = (typeof TEAM_VIEWS)[number];
export type QuickFilter = (typeof QUICK_FILTERS)[number];
export type SortOrder = (typeof SORT_ORDERS)[number];

export interface Place {
  /** Missing: one's own. */
  accountId?: string;
  /** An id, a role, the keyword of a label, `starred` or `search`. */
  folder: string;
  emailId?: string;
  /** What is searched for. It stands behind the `#`, which no server sees. */
  words?: string;
  /** The search covers all mailboxes. `emailId` then names the account too. */
  scope?: "all";
  /** The message is displayed alone, in a window of its own. */
  view?: "window";
  filter?: QuickFilter;
  /** The default is newest first. */
  sort?: SortOrder;
  teamView?: TeamView;
}

export const isMail = (pathname: string) => /^\/(mail(\/|$)|$)/.test(pathname);

function read({ pathname, hash }: { pathname: string; hash: string }): Place {
  const parts = pathname.split("/").slice(2).filter((part) => /^[\w-]+$/.test(part));
  const accountId = /^a[0-9a-f]{32}$/.test(parts[0] ?? "") ? parts.shift() : undefined;
  const [folder = "inbox", emailId] = parts;
  const options = new URLSearchParams(hash.slice(1));
  const words = folder === "search" ? (options.get("q") ?? "") : undefined;
  const teamView = TEAM_VIEWS.find((one) => one === options.get("team"));
  const scope = words !== undefined && options.get("scope") === "all" ? "all" : undefined;
  const view = emailId && words === undefined && options.get("view") === "window" ? "window" : undefined;
  return { accountId, folder, emailId, words, teamView, scope, view, filter: QUICK_FILTERS.find((one) => one === options.get("filter")), sort: SORT_ORDERS.find((one) => one === options.get("sort")) };
}

export function addressOf({ accountId, folder, emailId, words, scope, view, filter, sort, teamView }: Place): string {
  const path = ["/mail", accountId === ownAccount() ? undefined : accountId, folder, emailId].filter(Boolean).join("/");
  const options = String(new URLSearchParams({ ...(words !== undefined && { q: words }), ...(scope && { scope }), ...(view && { view }), ...(filter && { filter }), ...(sort && { sort }), ...(teamView && { team: teamView }) }));
  return (path === "/mail/inbox" ? "/" : path) + (options && `#${options}`);
}

export const place = signal<Place>(isMail(history.location.pathname) ? read(history.location) : { folder: "inbox" });

history.subscribe(({ location }) => {
  if (isMail(location.pathname) && addressOf(read(location)) !== addressOf(place.get())) place.set(read(location));
});

/** `replace`: the browser's way back leads past where one is now. */
export function go(to: Place, replace = false) {
  place.set(to);
  history[replace ? "replace" : "push"](addressOf(to));
}
