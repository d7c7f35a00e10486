// The texts of the newest messages of the inbox. They are kept as the node's own answers, policy and all, and the
// service worker hands them to the same sandboxed frame.
import { accountOf, PORTION, portions } from "../inbox/data/account";
import { needHeaders } from "../inbox/data/headers";
import { NEWEST_FIRST } from "../inbox/data/listing";
import { listingAt } from "../inbox/listings";
import { DETAILS, type Details, viewAddress } from "../inbox/reading/details";
import { ask, call, type Got, isPassing, type Queried } from "../jmap/client";
import { mayKeep, shelf, shelfName, storeList } from "./shelf";

/** Between two texts: all browsers of a company do this, and nobody waits for it. */
const PAUSE = 100;

export async function keepBodies() {
  const listing = listingAt({ folder: "inbox" });
  const account = accountOf();
  const newest = async (collapseThreads: boolean) =>
    (await call<Queried>("Email/query", { filter: listing.source.filter(), sort: NEWEST_FIRST, collapseThreads, limit: PORTION })).ids;
  const rows = await newest(listing.source.collapse);
  await needHeaders(account, rows);
  await storeList(listing, rows);

  const ids = await newest(false);
  const database = await shelf();
  const cache = await caches.open(shelfName());
  const keyOf = (id: string) => `${account.id} ${id}`;
  const wanted = new Set(ids.map(keyOf));
  const there = new Set(await database.getAllKeys("details"));
  for (const key of [...there].filter((key) => !wanted.has(key))) {
    await cache.delete(viewAddress(account.id, key.split(" ")[1]), { ignoreSearch: true });
    await database.delete("details", key);
  }
  // the texts go when a sign-on ends
  if ((await cache.keys()).length === 0) there.clear();
  for (const some of portions(ids.filter((id) => !there.has(keyOf(id))), 10)) {
    for (const details of (await call<Got<Details>>("Email/get", { ids: some, properties: DETAILS })).list) {
      const address = viewAddress(account.id, details.id);
      const answer = await ask(address).catch((error: unknown) => (isPassing(error) ? Promise.reject(error) : undefined));
      if (!mayKeep()) return;
      if (!answer) continue;
      await cache.put(address, answer);
      await database.put("details", details, keyOf(details.id));
      await new Promise((resolve) => setTimeout(resolve, PAUSE));
    }
  }
}
