// What this browser keeps of the mail, for when the node cannot be asked.
import { type DBSchema, type IDBPDatabase, openDB } from "idb";

import { appearance } from "../../shared/appearance";
import { MAIL_PREFIX } from "../../shared/worker";
import type { Account, Change, Email, Folder, Thread } from "../inbox/data/account";
import type { Listing, Window } from "../inbox/data/listing";
import type { Details } from "../inbox/reading/details";
import { ownAccount } from "../jmap/session";
import { forgetting } from "../shell/sign-off";

interface Shelf extends DBSchema {
  /** By account. */
  folders: { key: string; value: Folder[] };
  /** The beginning of a folder, by account and key of the list. */
  lists: { key: string; value: { ids: string[]; emails: Email[]; threads: Thread[]; saved: number }; indexes: { saved: number } };
  /** By account and id. */
  details: { key: string; value: Details };
  /** Each with the tab that sends it. */
  changes: { key: string; value: Change & { tab?: string } };
}

/** Lists that are kept, each with up to a window of rows. */
const LISTS = 10;

export const shelfName = () => MAIL_PREFIX + ownAccount();
/** Like `MAIL_PREFIX`, for the database of drafts. */
export const DRAFTS = "posthouse-drafts-";
/** The same for the cache of calendars and contacts. */
export const RECORDS = "posthouse-records-";

/** Not at a public computer, nor where the company forbids it: the node says both in one. */
export const mayKeep = () => appearance().allow?.offline !== false && !forgetting.signal.aborted;

let opened: Promise<IDBPDatabase<Shelf>> | undefined;

/** Fails where nothing may be kept. */
export async function shelf() {
  if (!mayKeep()) throw new Error("nothing is kept in this browser");
  return (opened ??= openDB<Shelf>(shelfName(), 1, {
    upgrade(database) {
      database.createObjectStore("folders");
      database.createObjectStore("lists").createIndex("saved", "saved");
      database.createObjectStore("details");
      database.createObjectStore("changes", { keyPath: "key" });
    },
    blocking: () => void opened?.then((database) => database.close()),
  }));
}

// What is restored counts as older than any answer of the node, and is asked for again as soon as that can be done.
const LONG_AGO = 0;

export async function restoreFolders(account: Account) {
  const folders = await (await shelf()).get("folders", account.id);
  if (folders) account.takeFolders(folders, LONG_AGO);
}

export async function restoreList(account: Account, key: string): Promise<Window | undefined> {
  const list = await (await shelf()).get("lists", `${account.id} ${key}`);
  if (!list) return undefined;
  account.takeEmails(list.emails, LONG_AGO);
  account.takeThreads(list.threads, LONG_AGO);
  return { position: 0, ids: list.ids, total: list.ids.length, asked: LONG_AGO };
}

export const restoreDetails = async (accountId: string, id: string) => (await shelf()).get("details", `${accountId} ${id}`);

/** As the node has told it: changes that wait are kept by themselves. */
export async function storeList({ account, source }: Listing, all: string[]) {
  const lacking = all.findIndex((id) => !account.toldEmail(id));
  const ids = lacking < 0 ? all : all.slice(0, lacking);
  const threads = [...new Set(ids.map((id) => account.toldEmail(id)!.threadId))].map((id) => ({ id, emailIds: account.threadIds(id) ?? [] }));
  const emails = [...new Set([...ids, ...threads.flatMap(({ emailIds }) => emailIds)])].flatMap((id) => account.toldEmail(id) ?? []);
  const database = await shelf();
  await database.put("folders", account.toldFolders() ?? [], account.id);
  await database.put("lists", { ids, emails, threads, saved: Date.now() }, `${account.id} ${source.key}`);
  for (const key of (await database.getAllKeysFromIndex("lists", "saved")).slice(0, -LISTS)) await database.delete("lists", key);
}
