// Makes the pages work without a connection. Loaded after the first screen.
import { MAIL_PREFIX, removeWorker } from "../../shared/worker";
import { type Change, version } from "../inbox/data/account";
import { listings } from "../inbox/data/listing";
import { arrived, enqueue, waiting, work } from "../inbox/data/queue";
import { ownAccount } from "../jmap/client";
import { onNews } from "../jmap/news";
import { subscribe as onPreferencesChange } from "../preferences";
import { beforeSignOff, forgetting, removeDatabase } from "../shell/sign-off";
import { reachable, signedOff } from "../shell/state";
import { keepBodies } from "./bodies";
import { followNotificationClicks, updatePush } from "./push";
import { DRAFTS, mayKeep, RECORDS, shelf, storeList } from "./shelf";

/** Where the worker looks for the page. */
const PAGE = "posthouse-page";

/** What runs `work` a while after it was asked for, never twice at once. A failure waits for the next time. */
function later(milliseconds: number, work: () => Promise<unknown>): () => void {
  let last: Promise<unknown> = Promise.resolve();
  let isAsked = false;
  return () => {
    if (isAsked) return;
    isAsked = true;
    last = last.then(async () => {
      if (milliseconds > 0) await new Promise((resolve) => setTimeout(resolve, milliseconds));
      isAsked = false;
      await work();
    }).catch(() => undefined);
  };
}

/** Of whoever was signed on here before, or all. */
async function removeOthers() {
  const isOther = (name = "") => [MAIL_PREFIX, DRAFTS, RECORDS].some((prefix) => name.startsWith(prefix) && !(mayKeep() && name === prefix + ownAccount()));
  for (const { name } of await indexedDB.databases()) if (isOther(name)) await removeDatabase(name!);
  for (const name of await caches.keys()) if (isOther(name)) await caches.delete(name);
}

/** Each tab has a lock while it lives. */
const lockOf = (tab: string | undefined) => `posthouse-tab-${tab}`;
/** Does `work` as soon as a tab is no more. */
const inPlaceOf = (tab: string | undefined, work: () => Promise<unknown>) => ("locks" in navigator ? navigator.locks.request(lockOf(tab), work) : work());

/** Changes that a tab could not send before it went are sent by this one. */
async function keepChanges() {
  const database = await shelf();
  const tab = `${Date.now()} ${Math.random()}`;
  await new Promise((held) => void inPlaceOf(tab, () => new Promise(() => held(undefined))));
  const adopt = async (gone: string | undefined) => {
    const { store, done } = database.transaction("changes", "readwrite");
    const left = (await store.getAll()).filter((change) => change.tab === gone);
    for (const change of left) void store.put({ ...change, tab });
    await done;
    for (const change of left) void enqueue(change);
  };
  const others = async () => [...new Set((await database.getAll("changes")).map((change) => change.tab))].filter((other) => other !== tab);
  for (const other of await others()) inPlaceOf(other, () => adopt(other)).catch(() => undefined);
  // of tabs that came and went after this one was opened
  const finish = async () => {
    for (const other of await others()) await navigator.locks.request(lockOf(other), { ifAvailable: true }, (lock) => lock && adopt(other));
    await work();
  };
  beforeSignOff.add({ finish, isLeft: () => false });
  let stored = new Set<Change>();
  const store = later(0, async () => {
    const [before, now] = [stored, new Set(waiting.get())];
    const { store, done } = database.transaction("changes", "readwrite");
    for (const change of before) if (!now.has(change)) void store.delete(change.key);
    for (const change of now) if (!before.has(change)) void store.put({ ...change, tab });
    await done;
    stored = now;
  });
  waiting.subscribe(store);
  store();
}

function keepLists() {
  const stored = new WeakMap<object, string>();
  const store = later(1500, async () => {
    for (const listing of [...listings.values()]) {
      const { window, source, account } = listing;
      if (!source.folder || !window || window.position > 0 || window.asked === 0) continue;
      const mark = `${account.state} ${window.asked} ${listing.rows.filter(({ email }) => email).length}`;
      if (stored.get(listing) !== mark) await storeList(listing, window.ids);
      stored.set(listing, mark);
    }
  });
  version.subscribe(store);
  store();
}

/** Fails where the browser does not trust the node's certificate. */
async function keepPages() {
  const registration = await navigator.serviceWorker.register("/sw.js");
  const coming = registration.installing ?? registration.waiting;
  if (coming) {
    await new Promise((resolve, reject) => coming.addEventListener("statechange", () => {
      if (coming.state === "activated") resolve(undefined);
      else if (coming.state === "redundant") reject(new Error("the pages could not be stored"));
    }));
  }
  // only now: the page must not name files that the worker lacks
  const page = await fetch("/");
  if (page.ok && mayKeep() && !signedOff.get()) await (await caches.open(PAGE)).put("/", page);
}

/** Returns a function to call when the stored messages have changed. */
async function keepRecords() {
  const { sync, syncMessages, watchForChanges } = await import("./sync");
  const schedule = later(1000, sync);
  watchForChanges(schedule);
  const scheduleMessages = later(1000, syncMessages);
  onNews(["Email", "Mailbox"], scheduleMessages);
  schedule();
  return scheduleMessages;
}

export async function keep() {
  addEventListener("beforeunload", (event) => {
    if (!mayKeep() && !forgetting.signal.aborted && waiting.get().length > 0) event.preventDefault();
  });
  if (!mayKeep()) return void (await Promise.all([removeOthers(), removeWorker()]));
  // a note that was not saved before a reload goes on in whatever area one is
  if ((sessionStorage.getItem(`posthouse-notes-${ownAccount()}`) ?? "{}") !== "{}") import("../notes/saving").catch(() => undefined);
  await keepChanges();
  keepLists();
  await removeOthers();
  let hasPages = false;
  let records: ReturnType<typeof keepRecords> | undefined;
  const refresh = later(2000, async () => {
    if (!reachable.get() || signedOff.get() || !mayKeep()) return;
    if (!hasPages) await keepPages().then(updatePush);
    hasPages = true;
    const scheduleMessages = await (records ??= keepRecords());
    await keepBodies().finally(scheduleMessages);
  });
  arrived.subscribe(() => hasPages && refresh());
  // the pages were removed when the sign-on ended
  signedOff.subscribe(() => {
    hasPages = false;
    refresh();
  });
  reachable.subscribe(refresh);
  followNotificationClicks();
  onPreferencesChange(updatePush);
  setInterval(updatePush, 6 * 3_600_000);
  refresh();
}
