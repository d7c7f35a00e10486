// Stores the attachments that the user opens, each with the text of its message. Like those texts,
// they are the server's own responses, with their Content Security Policy.
import { type Details, viewAddress } from "../inbox/reading/details";
import { ask, call, type Got } from "../jmap/client";
import { queries } from "../queries";
import { reachable } from "../shell/state";
import { MAX_ATTACHMENT_BYTES, withOpened } from "./attachment-limits";
import { skipRefused } from "./fallback";
import {
  exclusively,
  isOfflineReady,
  openCache,
  readRecord,
  recordKeys,
  storedResponse,
  writeRecord,
} from "./record-store";

interface Entry {
  address: string;
  size: number;
  accountId: string;
  blobId: string;
  /** The message that has the attachment. Without one, it belongs to an event. */
  message?: Details;
}

const INDEX = "attachments";
const EVENT_BLOB = /^o\d+_/;

export const storedAttachments = async (): Promise<Entry[]> =>
  (await readRecord<Entry[]>(INDEX))?.value ?? [];

export const detailsWithAttachment = async (
  accountId: string,
  id: string,
): Promise<Details | undefined> =>
  (await storedAttachments()).find((one) => one.accountId === accountId && one.message?.id === id)
    ?.message;

/** Returns whether an attachment can neither be downloaded nor be read from the browser. */
export const isUnavailable = async (address: string): Promise<boolean> =>
  isOfflineReady() && !reachable.get() && !(await storedResponse(address));

/** The ID of a part's blob begins with that of its message. */
function messageWith(accountId: string, blobId: string): Details | undefined {
  const loaded = queries.getQueriesData<Details>({ queryKey: ["email-details", accountId] });
  return loaded.find(([, details]) => `${blobId}-`.startsWith(`${details?.blobId}-`))?.[1];
}

const addressesOf = ({ address, accountId, message }: Entry): string[] =>
  message ? [address, viewAddress(accountId, message.id)] : [address];

/** Replaces the index, and removes the responses that it no longer lists. */
async function replaceIndex(before: Entry[], after: Entry[]): Promise<void> {
  const cache = await openCache();
  const wanted = new Set(after.flatMap(addressesOf));
  for (const address of before.flatMap(addressesOf)) {
    // The address of a text also names the language, which may have changed.
    const options = { ignoreVary: true, ignoreSearch: address.startsWith("/jmap/view/") };
    if (!wanted.has(address)) await cache.delete(address, options);
  }
  await writeRecord(INDEX, after);
}

async function downloadIfSmall(address: string): Promise<Response | undefined> {
  const response = await ask(address);
  if (Number(response.headers.get("content-length")) <= MAX_ATTACHMENT_BYTES) return response;
  await response.body?.cancel();
  return undefined;
}

async function store(address: string): Promise<void> {
  const [accountId, blobId] = address.split("/").slice(3, 5).map(decodeURIComponent);
  const message = messageWith(accountId, blobId);
  if (!message && !EVENT_BLOB.test(blobId)) return;
  const file = (await storedResponse(address)) ?? (await downloadIfSmall(address));
  const size = file && (await file.clone().blob()).size;
  if (size === undefined || size > MAX_ATTACHMENT_BYTES) return;
  const entry: Entry = { address, size, accountId, blobId, message };
  const view = message && viewAddress(accountId, message.id);
  const text = view && ((await storedResponse(view)) ?? (await ask(view)));
  await exclusively(INDEX, async () => {
    // The index is written first, so that no response is stored without an entry.
    const entries = await storedAttachments();
    await replaceIndex(entries, withOpened(entries, entry));
    const cache = await openCache();
    if (text) await cache.put(view, text);
    await cache.put(address, file!);
  });
}

/** Stores an attachment in the background. If that fails, it is tried when it is next opened. */
export function storeAttachment(address: string): void {
  if (isOfflineReady()) store(address).catch(() => undefined);
}

async function isInStoredEvent({ accountId, blobId }: Entry): Promise<boolean> {
  for (const key of await recordKeys(`events/${accountId}/`)) {
    if (JSON.stringify((await readRecord(key)) ?? null).includes(`"${blobId}"`)) return true;
  }
  return false;
}

/** Returns the entries of an account whose message or event the user can no longer read. */
async function orphansOf(accountId: string, entries: Entry[]): Promise<Entry[]> {
  const ids = [...new Set(entries.flatMap(({ message }) => message?.id ?? []))];
  const request = { accountId, ids, properties: ["id"] };
  const found =
    ids.length > 0
      ? await call<Got<{ id: string }>>("Email/get", request).catch(skipRefused)
      : undefined;
  const orphans: Entry[] = [];
  for (const entry of entries) {
    const exists = entry.message
      ? found?.list.some(({ id }) => id === entry.message!.id)
      : await isInStoredEvent(entry);
    if (!exists) orphans.push(entry);
  }
  return orphans;
}

export async function pruneAttachments(): Promise<void> {
  const entries = await storedAttachments();
  for (const accountId of new Set(entries.map((entry) => entry.accountId))) {
    const own = entries.filter((entry) => entry.accountId === accountId);
    const orphans = new Set((await orphansOf(accountId, own)).map(({ address }) => address));
    if (orphans.size === 0) continue;
    await exclusively(INDEX, async () => {
      const current = await storedAttachments();
      const remaining = current.filter(({ address }) => !orphans.has(address));
      await replaceIndex(current, remaining);
    });
  }
}
