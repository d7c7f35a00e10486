// Keeps this browser's push subscription (RFC 8620 §7.2) in step with the user's preferences. `push-worker.js` receives the messages.
import { locale, t } from "../../shared/language";
import { PUSH_CACHE } from "../../shared/worker";
import { call, type Got, ownAccount, set } from "../jmap/client";
import { accountsOffering, type JmapSession, jmapSession } from "../jmap/session";
import { preferences, timeZone } from "../preferences";
import { history } from "../shell/address";
import { signedOff } from "../shell/state";
import { mayKeep } from "./shelf";

interface Subscription { id: string; deviceClientId: string; expires: string }
/** Identifies the user and the server key for which the browser has subscribed. */
interface Owner { account: string; key: string }

const SETTINGS = "/push-settings";
/** The server grants 14 days, so a subscription is renewed at most once a day. */
const RENEW_BEFORE_MS = 13 * 86_400_000;

/** Is set while push is active. Tabs then notify through it, because only its notifications replace those of the worker. */
export let pushWorker: ServiceWorkerRegistration | undefined;

/** Returns the server's VAPID key (RFC 9749) if the server offers Web Push and this browser can use it. */
export function pushKey(session: JmapSession | undefined): string | undefined {
  const key = session?.capabilities["urn:ietf:params:jmap:webpush-vapid"]?.applicationServerKey as string | undefined;
  return "PushManager" in window && mayKeep() ? key : undefined;
}

/** The id must not reveal the URL, and it changes with it. */
async function clientIdOf({ endpoint }: PushSubscription): Promise<string> {
  const hash = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(endpoint));
  return btoa(String.fromCharCode(...new Uint8Array(hash)));
}

async function findOnServer(subscription: PushSubscription): Promise<Subscription | undefined> {
  const clientId = await clientIdOf(subscription);
  return (await call<Got<Subscription>>("PushSubscription/get", { ids: null })).list.find(({ deviceClientId }) => deviceClientId === clientId);
}

async function unsubscribe(subscription: PushSubscription, known: Subscription | undefined): Promise<void> {
  pushWorker = undefined;
  await Promise.all([subscription.unsubscribe(), caches.delete(PUSH_CACHE)]);
  if (known) await set("PushSubscription", { destroy: [known.id] });
}

async function storeSettings(owner: Owner): Promise<void> {
  const texts = {
    verified: t("Notifications are turned on in this browser."), unverified: t("Notifications could not be turned on in this browser."),
    newMessages: t("New messages: {n}"), noSubject: t("(no subject)"), noTitle: t("(no title)"), task: t("Task"),
  };
  await (await caches.open(PUSH_CACHE)).put(SETTINGS, Response.json({ ...owner, texts, locale, timeZone: timeZone() }));
}

async function register(subscription: PushSubscription, types: string[], known: Subscription | undefined): Promise<void> {
  const offered = accountsOffering(await jmapSession(), "mayPushNewEmail");
  const mailAccountIds = preferences().pushMailboxes.filter((id) => offered.includes(id));
  const options = { types, timeZone: timeZone(), includeDetails: true, mailAccountIds };
  if (known) {
    // Even an update that changes nothing binds the subscription to the current session, so that signing out ends it.
    const renewal = Date.parse(known.expires) - Date.now() < RENEW_BEFORE_MS ? { expires: null } : {};
    await set("PushSubscription", { update: { [known.id]: { ...options, ...renewal } } });
  } else {
    const { endpoint: url, keys } = subscription.toJSON();
    await set("PushSubscription", { create: { browser: { ...options, deviceClientId: await clientIdOf(subscription), url, keys } } });
  }
}

async function synchronise(): Promise<void> {
  const worker = await navigator.serviceWorker.getRegistration();
  if (!worker?.active || signedOff.get()) return;
  const { notifyNewMail, reminderNotifications } = preferences();
  const types = [...(notifyNewMail ? ["NewEmail"] : []), ...(reminderNotifications ? ["CalendarAlert", "TaskAlert"] : [])];
  const key = types.length > 0 ? pushKey(await jmapSession()) : undefined;
  const owner = (await (await caches.match(SETTINGS))?.json()) as Owner | undefined;
  const existing = await worker.pushManager.getSubscription();
  const known = existing ? await findOnServer(existing) : undefined;
  // A subscription survives a session timeout, so it may belong to the previous user of this browser.
  // If the server has removed it, the push service may no longer accept its URL.
  const isReusable = known && key && owner?.key === key && owner.account === ownAccount();
  if (existing && !isReusable) await unsubscribe(existing, known);
  if (!key) return;
  const subscription = await worker.pushManager.subscribe({ userVisibleOnly: true, applicationServerKey: key });
  await storeSettings({ account: ownAccount(), key });
  await register(subscription, types, isReusable ? known : undefined);
  pushWorker = worker;
}

/** Creates, renews or ends the subscription. After a failure, the open tabs notify the user until the next attempt. */
export function updatePush(): void {
  if (globalThis.Notification?.permission !== "granted" || !("PushManager" in window)) return;
  navigator.locks.request(PUSH_CACHE, synchronise).catch(() => undefined);
}

/** Opens what the user has clicked in a notification of the service worker. */
export function followNotificationClicks(): void {
  if (navigator.serviceWorker) navigator.serviceWorker.onmessage = ({ data }: MessageEvent<{ path: string }>): void => history.push(data.path);
}
