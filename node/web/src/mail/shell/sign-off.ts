import { api, Problem } from "../../shared/api/client";
import { t } from "../../shared/language";
import { stayOff } from "../../shared/ticket";
import { notify } from "../notices";

const tabs = new BroadcastChannel("posthouse-sign-off");
/** How long the browser or the node is waited for. */
const patiently = (work: Promise<unknown>) => Promise.race([work, new Promise((resolve) => setTimeout(resolve, 3000))]);

function leave() {
  stayOff();
  location.assign("/");
}

/** What is to be finished while the sign-on still holds. */
export const beforeSignOff = new Set<() => Promise<unknown>>();
/** Tells whoever stores things in the browser to stop. */
export const forgetting = new AbortController();

tabs.onmessage = () => {
  forgetting.abort();
  sessionStorage.clear();
  leave();
};

export const removeDatabase = (name: string) => new Promise((resolve) => {
  const request = indexedDB.deleteDatabase(name);
  // one that is still open goes when its page does
  request.onsuccess = request.onerror = request.onblocked = resolve;
});

export async function removeWorker() {
  await Promise.all((await navigator.serviceWorker.getRegistrations()).map((worker) => worker.unregister()));
  await Promise.all((await caches.keys()).map((name) => caches.delete(name)));
}

/** Removes everything that the pages have stored in this browser, and leaves them in all tabs. */
async function forget() {
  forgetting.abort();
  tabs.postMessage(null);
  const removals = [
    async () => [localStorage, sessionStorage].forEach((storage) => storage.clear()),
    async () => Promise.all((await indexedDB.databases()).map(({ name }) => removeDatabase(name!))),
    removeWorker,
  ];
  await patiently(Promise.allSettled(removals.map((remove) => remove())));
  leave();
}

export async function signOff() {
  await patiently(Promise.allSettled([...beforeSignOff].map((finish) => finish())));
  try {
    await api("delete", "/session");
  } catch (error) {
    if (!(error instanceof Problem && error.status === 401)) {
      const text = t("The server does not answer, so you are still signed on. What is stored in this browser can be removed, unsent drafts too.");
      return void notify({ text, isError: true, seconds: 30, action: { label: t("Remove it"), run: forget } });
    }
  }
  await forget();
}
