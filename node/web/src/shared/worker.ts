/** The cache that exists while this browser has a push subscription. */
export const PUSH_CACHE = "posthouse-push";

/** Without the service worker and what it has kept, the pages for mail do not open without the node. */
export async function removeWorker() {
  await Promise.allSettled([
    globalThis.caches?.keys().then((names) => Promise.all(names.map((name) => caches.delete(name)))),
    navigator.serviceWorker?.getRegistrations().then((all) => Promise.all(all.map((worker) => worker.unregister()))),
  ]);
}

/** Removes the stored mail when a session has timed out. A worker with a push subscription stays with its scripts, so that notifications continue. */
export async function closeOfflineMail(): Promise<void> {
  const names = (await globalThis.caches?.keys().catch(() => undefined)) ?? [];
  if (!names.includes(PUSH_CACHE)) return removeWorker();
  await Promise.allSettled(names.filter((name) => name !== PUSH_CACHE && !name.startsWith("posthouse-files-")).map((name) => caches.delete(name)));
}
