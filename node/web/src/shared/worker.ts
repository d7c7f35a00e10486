/** The cache that exists while this browser has a push subscription. */
export const PUSH_CACHE = "posthouse-push";

/** Without the service worker and what it has kept, the pages for mail do not open without the node. */
export async function removeWorker() {
  await Promise.allSettled([
    globalThis.caches?.keys().then((names) => Promise.all(names.map((name) => caches.delete(name)))),
    navigator.serviceWorker?.getRegistrations().then((all) => Promise.all(all.map((worker) => worker.unregister()))),
  ]);
}

/** The prefix of the names of the mail's databases and caches. The id of the account follows it. */
export const MAIL_PREFIX = "posthouse-mail-";

/** Empties all stores but that of the unsent changes, which the next session sends. */
function clearMailDatabase(name: string): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const request = indexedDB.open(name);
    // A sign-out may have deleted the database meanwhile. An empty one would never get its stores.
    request.onupgradeneeded = () => request.transaction?.abort();
    request.onerror = reject;
    request.onsuccess = () => {
      const database = request.result;
      const stores = [...database.objectStoreNames].filter((store) => store !== "changes");
      if (!stores.length) return resolve(database.close());
      const transaction = database.transaction(stores, "readwrite");
      for (const store of stores) transaction.objectStore(store).clear();
      transaction.oncomplete = transaction.onabort = resolve;
      database.close();
    };
  });
}

/** Removes the stored mail when a session has timed out. A worker with a push subscription stays with its scripts, so that notifications continue. */
export async function closeOfflineMail(): Promise<void> {
  const databases = await indexedDB.databases().catch(() => []);
  await Promise.allSettled(databases.flatMap(({ name }) => (name?.startsWith(MAIL_PREFIX) ? [clearMailDatabase(name)] : [])));
  const names = (await globalThis.caches?.keys().catch(() => undefined)) ?? [];
  if (!names.includes(PUSH_CACHE)) return removeWorker();
  await Promise.allSettled(names.filter((name) => name !== PUSH_CACHE && !name.startsWith("posthouse-files-")).map((name) => caches.delete(name)));
}
