// Where in the mail one is. The address says it: /mail[/account]/folder[/message], and /mail[/account]/search[/message]#q=words.
import { ownAccount } from "../jmap/session";
import { history } from "../shell/address";
import { signal } from "../shell/signal";

export interface Place {
  /** Missing: one's own. */
  accountId?: string;
  /** An id, a role, or `search`. */
  folder: string;
  emailId?: string;
  /** What is searched for. It stands behind the `#`, which no server sees. */
  words?: string;
}

export const isMail = (pathname: string) => /^\/(mail(\/|$)|$)/.test(pathname);

function read({ pathname, hash }: { pathname: string; hash: string }): Place {
  const parts = pathname.split("/").slice(2).filter((part) => /^[\w-]+$/.test(part));
  const accountId = /^a[0-9a-f]{32}$/.test(parts[0] ?? "") ? parts.shift() : undefined;
  const [folder = "inbox", emailId] = parts;
  const words = folder === "search" ? (new URLSearchParams(hash.slice(1)).get("q") ?? "") : undefined;
  return { accountId, folder, emailId, words };
}

export function addressOf({ accountId, folder, emailId, words }: Place): string {
  const path = ["/mail", accountId === ownAccount() ? undefined : accountId, folder, emailId].filter(Boolean).join("/");
  return path === "/mail/inbox" ? "/" : words === undefined ? path : `${path}#${new URLSearchParams({ q: words })}`;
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
