import { call } from "../../jmap/client";
import type { Listing } from "../data/listing";
import type { Snippet } from "../list/row";

/** Asks each mailbox for the snippets of its rows, and stores them under the IDs of the rows. */
export async function loadSnippets(
  listing: Listing,
  ids: string[],
  snippets: Map<string, Snippet | undefined>,
): Promise<void> {
  const loadPart = async (part: Listing): Promise<void> => {
    const rowIds = ids.filter((id) => listing.locate(id)[0] === part);
    const emailIds = listing.idsIn(part, rowIds);
    if (emailIds.length === 0) return;
    const request = { accountId: part.account.id, filter: part.source.filter(), emailIds };
    const { list } = await call<{ list: (Snippet & { emailId: string })[] }>(
      "SearchSnippet/get",
      request,
    );
    for (const snippet of list) snippets.set(rowIds[emailIds.indexOf(snippet.emailId)], snippet);
  };
  await Promise.allSettled(listing.parts.map(loadPart));
}
