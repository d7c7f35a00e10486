// The service worker. It answers only with what the node has once answered: the files of the pages, and without a connection
// the page itself and the texts of messages. It never sees the API. The build puts RELEASE and FILES before this.
/* global RELEASE, FILES */
const CACHE = `posthouse-files-${RELEASE}`;
const AREAS = /^\/((mail|calendar|contacts|tasks|notes|settings)(\/|$)|$)/;

addEventListener("install", (event) => {
  // where the browser can, the API does not even wait for the worker to wake
  const direct = ["/api/*", "/jmap/api", "/jmap/events", "/jmap/upload/*", "/jmap/download/*"];
  event.addRoutes?.(direct.map((pathname) => ({ condition: { urlPattern: { pathname } }, source: "network" })))?.catch(() => undefined);
  event.waitUntil(caches.open(CACHE).then((cache) => cache.addAll(FILES)).then(() => skipWaiting()));
});

addEventListener("activate", (event) => {
  const isOld = (name) => name.startsWith("posthouse-files-") && name !== CACHE;
  event.waitUntil(caches.keys().then((names) => Promise.all(names.filter(isOld).map((name) => caches.delete(name)))).then(() => clients.claim()));
});

// The caches are deleted when a session ends, while the sign-in dialog is being loaded from them.
const kept = (address) => caches.match(address, { ignoreSearch: true, ignoreVary: true }).catch(() => undefined);

addEventListener("fetch", (event) => {
  const { request } = event;
  const { origin, pathname } = new URL(request.url);
  if (request.method !== "GET" || origin !== location.origin) return;
  const orKept = (address) => event.respondWith(fetch(request).catch(async () => (await kept(address)) ?? Response.error()));
  if (FILES.includes(pathname)) event.respondWith(kept(pathname).then((answer) => answer ?? fetch(request)));
  else if (request.destination === "document" && AREAS.test(pathname)) orKept("/");
  else if (request.destination === "iframe" && pathname.startsWith("/jmap/view/")) orKept(pathname);
});
