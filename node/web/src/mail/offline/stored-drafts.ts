// Stores the user's newest drafts, so that they can be listed and continued without a connection.
import { PROPERTIES } from "../compose/source-properties";
import { accountOf, portions } from "../inbox/data/account";
import { needHeaders } from "../inbox/data/headers";
import { folderListing, NEWEST_FIRST } from "../inbox/data/listing";
import { call, type Got, type Queried } from "../jmap/client";
import { pruneRecords, readRecord, recordKeys, writeRecord } from "./record-store";
import { storeList } from "./shelf";

const PREFIX = "drafts/";
const MAX_DRAFTS = 50;
/** The number of drafts per request. */
const BATCH = 10;

const keyOf = (accountId: string, emailId: string): string => `${PREFIX}${accountId}/${emailId}`;

export const storedDraft = async <T>(accountId: string, emailId: string): Promise<T | undefined> =>
  (await readRecord<T>(keyOf(accountId, emailId)))?.value;

/** The content of an email never changes, so only new ids are loaded. */
export async function syncDrafts(): Promise<void> {
  const account = accountOf();
  const folder = account.folder("drafts");
  if (!folder) return;
  const query = { filter: { inMailbox: folder.id }, sort: NEWEST_FIRST, limit: MAX_DRAFTS };
  const { ids } = await call<Queried>("Email/query", query);
  const stored = await recordKeys(PREFIX);
  const missing = ids.filter((id) => !stored.includes(keyOf(account.id, id)));
  await needHeaders(account, ids);
  await storeList(folderListing(account, "drafts", false), ids);
  const content = { properties: PROPERTIES, fetchHTMLBodyValues: true, fetchTextBodyValues: true };
  for (const some of portions(missing, BATCH)) {
    const { list } = await call<Got<{ id: string }>>("Email/get", { ids: some, ...content });
    for (const draft of list) await writeRecord(keyOf(account.id, draft.id), draft);
  }
  const wanted = ids.map((id) => keyOf(account.id, id));
  await pruneRecords(PREFIX, wanted);
}
