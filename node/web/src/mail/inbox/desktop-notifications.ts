import { plural } from "../../shared/language";
import { pushWorker } from "../offline/push";
import { type Account, accountOf, type Email } from "./data/account";
import { addressOf, go } from "./place";
import { nameOf, subjectOf } from "./words";

/** More messages than this share one notification. */
const MAX_SEPARATE = 3;
/** A background tab can learn of a message minutes after the other tabs. */
const CLAIM_DURATION_MS = 10 * 60_000;

/** Every tab sees each new message. Only the tab that obtains the message's lock notifies the user. */
function claim(account: Account, { id }: Email): Promise<boolean> {
  return new Promise((resolve, reject) => {
    navigator.locks.request(`posthouse-notified-${account.id}-${id}`, { ifAvailable: true }, async (lock) => {
      resolve(!!lock);
      if (lock) await new Promise((release) => setTimeout(release, CLAIM_DURATION_MS));
    }).catch(reject);
  });
}

function show(account: Account, summary: string, body: string, emailId?: string): void {
  const accountId = account === accountOf() ? undefined : account.id;
  const title = account.name ? `${account.name}: ${summary}` : summary;
  const target = { accountId, folder: "inbox", emailId };
  // Message IDs are unique only within an account. Web Push uses the same tags.
  const options = { body, icon: "/icon-192.png", tag: ["mail", accountId, emailId].filter(Boolean).join(" "), data: addressOf(target) };
  if (pushWorker?.active) return void pushWorker.showNotification(title, options).catch(() => undefined);
  const notification = new Notification(title, { body, icon: options.icon });
  notification.onclick = () => {
    window.focus();
    go(target);
    notification.close();
  };
}

export async function notifyOfNewMail(account: Account, emails: Email[]): Promise<void> {
  const claims = await Promise.all(emails.map((email) => claim(account, email)));
  const claimed = emails.filter((_, at) => claims[at]);
  const sender = (email: Email) => nameOf(email.from?.[0]);
  if (claimed.length > MAX_SEPARATE) show(account, plural(claimed.length, "{n} new message", "{n} new messages"), [...new Set(claimed.map(sender))].join("; "));
  else for (const email of claimed) show(account, sender(email), subjectOf(email), email.id);
}
