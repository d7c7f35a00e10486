// The service worker. It answers only with what the node has once answered: the files of the pages, the stored texts and attachments of messages,
// and without a working connection the page itself. It never sees the API. The build puts RELEASE and FILES before this.
/* global RELEASE, FILES */
const CACHE = `posthouse-files-${RELEASE}`;
const AREAS = /^\/((mail|calendar|contacts|tasks|notes|settings)(\/|$)|$)/;

addEventListener("install", (event) => {
  // where the browser can, the API does not even wait for the worker to wake
  const direct = ["/api/*", "/jmap/api", "/jmap/events", "/jmap/upload/*"];
  event.addRoutes?.(direct.map((pathname) => ({ condition: { urlPattern: { pathname } }, source: "network" })))?.catch(() => undefined);
  event.waitUntil(caches.open(CACHE).then((cache) => cache.addAll(FILES)).then(() => skipWaiting()));
});

addEventListener("activate", (event) => {
  const isOld = (name) => name.startsWith("posthouse-files-") && name !== CACHE;
  event.waitUntil(caches.keys().then((names) => Promise.all(names.filter(isOld).map((name) => caches.delete(name)))).then(() => clients.claim()));
});

// The caches are deleted when a session ends, while the sign-in dialog is being loaded from them.
const kept = (address) => caches.match(address, { ignoreSearch: true, ignoreVary: true }).catch(() => undefined);

/** Milliseconds to wait for the server if there is a stored copy. A stalled connection reports no error. */
const TIMEOUTS = { page: 2000, darkView: 600, remoteImages: 3000 };

/** Without a `timeout`, the stored copy is used only if the request fails. */
function fetchOrStored(request, address, timeout) {
  return new Promise((resolve) => {
    const timer = timeout && setTimeout(() => kept(address).then((stored) => stored && resolve(stored)), timeout);
    fetch(request).catch(async () => (await kept(address)) ?? Response.error()).then(resolve).finally(() => clearTimeout(timer));
  });
}

/** Only the default view of a message is stored. It can replace any other, unless the user has asked for the complete text. */
async function messageView(request) {
  const stored = await caches.match(request.url, { ignoreVary: true }).catch(() => undefined);
  if (stored) return stored;
  const { pathname, searchParams } = new URL(request.url);
  if (searchParams.has("print") || searchParams.has("whole")) return fetchOrStored(request, pathname);
  return fetchOrStored(request, pathname, searchParams.has("remote") ? TIMEOUTS.remoteImages : TIMEOUTS.darkView);
}

/** An attachment never changes. Its query selects the media type and the disposition, so it must match too. */
const attachment = async (request) => (await caches.match(request.url, { ignoreVary: true }).catch(() => undefined)) ?? fetch(request);

addEventListener("fetch", (event) => {
  const { request } = event;
  const { origin, pathname } = new URL(request.url);
  if (request.method !== "GET" || origin !== location.origin) return;
  if (FILES.includes(pathname)) event.respondWith(kept(pathname).then((answer) => answer ?? fetch(request)));
  else if (request.destination === "document" && AREAS.test(pathname)) event.respondWith(fetchOrStored(request, "/", TIMEOUTS.page));
  else if (request.destination === "iframe" && pathname.startsWith("/jmap/view/")) event.respondWith(messageView(request));
  // The server refuses an attachment as a script or a style sheet, and so must the worker.
  else if (["document", "iframe", "image"].includes(request.destination) && pathname.startsWith("/jmap/download/")) event.respondWith(attachment(request));
});
