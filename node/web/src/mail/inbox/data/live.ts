// Keeps mail up to date in whatever area one is.
import { plural, t } from "../../../shared/language";
import { onNews } from "../../jmap/news";
import { onAccountLost } from "../../jmap/session";
import { preferences, reloadPreferences } from "../../preferences";
import { queries } from "../../queries";
import { followNews } from "../../shell/connection";
import { beforeSignOff } from "../../shell/sign-off";
import { announcement, reachable, signedOff, unread } from "../../shell/state";
import { listingAt } from "../listings";
import { watchedAccounts, watchedUnreadCount } from "../mailboxes";
import { isMail, place } from "../place";
import { nameOf, subjectOf } from "../words";
import { accountOf, accounts, folderOf, isUnread, version } from "./account";
import { loadFolders } from "./headers";
import { listings } from "./listing";
import { forgetAccount } from "./lost-access";
import { arrived, catchUp, waiting, work } from "./queue";
import { loadSharedSettings } from "./shared-settings";

function announce() {
  const { account, emails } = arrived.get()!;
  const news = emails.filter((email) => watchedAccounts().includes(account) && isUnread(email) && folderOf(email) === account.folder("inbox")?.id);
  // The main window announces new mail, so that a click on a notification does not replace the message in its own window.
  if (news.length === 0 || place.get().view) return;
  if (preferences().notifyNewMail && globalThis.Notification?.permission === "granted") {
    // Browsers on phones refuse to create notifications outside a service worker.
    import("../desktop-notifications").then(({ notifyOfNewMail }) => notifyOfNewMail(account, news)).catch(() => undefined);
  }
  const summary = news.length === 1
    ? t("New message from {name}: {subject}", { name: nameOf(news[0].from?.[0]), subject: subjectOf(news[0]) })
    : plural(news.length, "{n} new message", "{n} new messages");
  const text = account.name ? `${account.name}: ${summary}` : summary;
  announcement.set(text);
  // the same words are said again only after others
  setTimeout(() => announcement.get() === text && announcement.set(""), 10_000);
}

function catchUpAll() {
  listings.forEach((listing) => listing.source.isSnapshot || listing.outdate());
  accounts.forEach((account) => void catchUp(account));
}

/** Asks for the first screen, and for all else when that has come. */
export async function beginMail() {
  for (const source of [version, place]) source.subscribe(() => unread.set(watchedUnreadCount()));
  arrived.subscribe(announce);
  onAccountLost(forgetAccount);
  beforeSignOff.add({ finish: work, isLeft: () => waiting.get().length > 0 });
  // On a stalled connection, changes to the stored mail must be saved although the first response never comes.
  await Promise.race([isMail(location.pathname) ? listingAt(place.get()).look() : loadFolders(accountOf()), new Promise((resolve) => setTimeout(resolve, 2000))]);
  onNews(["Email", "Mailbox"], (id) => (id ? accounts.has(id) && void catchUp(accountOf(id)) : catchUpAll()));
  onNews(["Preferences"], () => void reloadPreferences().catch(() => undefined));
  onNews(["Preferences", "TeamInbox"], (id) => {
    for (const account of accounts.values()) if (account !== accountOf() && (id ?? account.id) === account.id) loadSharedSettings(account).catch(() => undefined);
  });
  onNews(["TeamInbox"], (id) => id && void queries.invalidateQueries({ queryKey: ["identities"] }));
  reachable.subscribe(() => reachable.get() && catchUpAll());
  signedOff.subscribe(() => signedOff.get() || catchUpAll());
  followNews();
  // The menus must also open if the connection is lost later.
  import("../list/menus").catch(() => undefined);
  setTimeout(() => void import("../../reminders/bar").then(({ showReminders }) => showReminders()).catch(() => undefined), 200);
  setTimeout(() => void import("../../offline/keep").then(({ keep }) => keep()).catch(() => undefined), 200);
}
