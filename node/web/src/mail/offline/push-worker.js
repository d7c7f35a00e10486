// The part of the service worker that shows push messages. The build appends it to worker.js, which defines AREAS.
// Browsers require a notification for every push message, and the session may have expired, so only verification calls the server.
/* global AREAS */

/** Returns the texts and formats that `push.ts` has stored. */
async function pushSettings() {
  const stored = await caches.match("/push-settings").catch(() => undefined);
  return { texts: {}, ...(await stored?.json()) };
}

const show = (title, options) => registration.showNotification(title || location.host, { icon: "/icon-192.png", ...options });

async function verify({ pushSubscriptionId, verificationCode }, { texts }) {
  const methodCalls = [["PushSubscription/set", { update: { [pushSubscriptionId]: { verificationCode } } }, "0"]];
  const body = JSON.stringify({ using: ["urn:ietf:params:jmap:core"], methodCalls });
  const isVerified = await fetch("/jmap/api", { method: "POST", headers: { "Content-Type": "application/json", "X-Posthouse-Request": "1" }, body })
    .then(async (response) => !!(await response.json()).methodResponses[0][1].updated).catch(() => false);
  await show(isVerified ? texts.verified : texts.unverified, { tag: "verification", silent: true, data: "/" });
}

// An open tab uses the same tags, so its notification and this one replace each other.
function showMail({ accountId, accountName, count, emails }, { texts }) {
  // Only the messages for a shared or delegated mailbox have a name.
  const scope = accountName === undefined ? ["mail"] : ["mail", accountId];
  const tag = scope.join(" ");
  const inbox = `/${scope.join("/")}/inbox`;
  const titled = (text) => [accountName, text].filter(Boolean).join(": ");
  if (count > emails.length) {
    return show(titled(texts.newMessages?.replace("{n}", count)), { body: [...new Set(emails.map(({ sender }) => sender))].join("; "), tag, data: accountName === undefined ? "/" : inbox });
  }
  return Promise.all(emails.map(({ id, sender, subject }) => show(titled(sender), { body: subject || texts.noSubject, tag: `${tag} ${id}`, data: `${inbox}/${id}` })));
}

function showReminder({ accountId, taskId, details }, { texts, locale, timeZone }) {
  const { id, folderId, title, location: place, utcStart, showWithoutTime, triggeredAt } = details;
  const dateOf = (time) => new Date(time).toLocaleDateString("sv", { timeZone });
  const dateStyle = showWithoutTime || dateOf(utcStart) !== dateOf(Date.now()) ? "medium" : undefined;
  const start = new Date(utcStart).toLocaleString(locale, { dateStyle, timeStyle: showWithoutTime ? undefined : "short", timeZone });
  return show(title || texts.noTitle, {
    body: taskId ? texts.task : [start, place].filter(Boolean).join(" · "),
    data: taskId ? `/tasks/${accountId}-${folderId}/${taskId}` : `/calendar/day/${dateOf(utcStart)}`,
    tag: `${accountId} ${id} ${Date.parse(triggeredAt)}`,
    requireInteraction: true,
  });
}

const PUSH_HANDLERS = { PushVerification: verify, NewEmail: showMail, CalendarAlert: showReminder, TaskAlert: showReminder };

addEventListener("push", (event) => {
  const message = event.data.json();
  event.waitUntil(pushSettings().then((settings) => PUSH_HANDLERS[message["@type"]]?.(message, settings)));
});

/** An open tab navigates by itself, because reloading it could interrupt the user's typing. */
async function openPath(path) {
  const tabs = await clients.matchAll({ type: "window" });
  const tab = tabs.find(({ url, frameType }) => frameType !== "nested" && !url.endsWith("#view=window") && AREAS.test(new URL(url).pathname));
  if (!tab) return clients.openWindow(path);
  tab.postMessage({ path });
  return tab.focus();
}

addEventListener("notificationclick", (event) => {
  event.notification.close();
  event.waitUntil(openPath(event.notification.data ?? "/"));
});
