/** Without the service worker and what it has kept, the pages for mail do not open without the node. */
export async function removeWorker() {
  await Promise.allSettled([
    globalThis.caches?.keys().then((names) => Promise.all(names.map((name) => caches.delete(name)))),
    navigator.serviceWorker?.getRegistrations().then((all) => Promise.all(all.map((worker) => worker.unregister()))),
  ]);
}
