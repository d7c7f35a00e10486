import { useEffect, useReducer } from "react";

import type { Listing } from "../data/listing";
import type { Snippet } from "../list/row";

/** The node reads each message for its snippet: not while somebody types or scrolls. */
const PAUSE = 120;

const all = new WeakMap<Listing, Map<string, Snippet | undefined>>();

/** The words that were found in the results that are in sight. Until they have come a row shows how its message begins. */
export function useSnippets(listing: Listing, ids: string[]) {
  const [, redraw] = useReducer((count: number) => count + 1, 0);
  const known = all.get(listing) ?? all.set(listing, new Map()).get(listing)!;
  const lacking = !listing.source.isSearch ? "" : ids.filter((id) => !known.has(id)).join();
  useEffect(() => {
    if (lacking === "") return;
    const timer = setTimeout(() => {
      const emailIds = lacking.split(",");
      emailIds.forEach((id) => known.set(id, undefined));
      import("./load-snippets").then(({ loadSnippets }) => loadSnippets(listing, emailIds, known))
        .then(redraw, () => undefined);
    }, PAUSE);
    return () => clearTimeout(timer);
  }, [listing, known, lacking]);
  return known;
}
