// Asking for folders and headers.
import { Problem } from "../../../shared/api/client";
import { type Call, call, from, type Got, isPassing, settled } from "../../jmap/client";
import { type Account, accountOf, changed, type Email, FOLDER, type Folder, HEADER, portions, type Thread, tick } from "./account";
import type { Window } from "./listing";
import { loadSharedSettings } from "./shared-settings";

/** Rows whose headers are asked for at once. */
export const BLOCK = 50;

/** What the browser has kept, for when the node cannot be asked. */
export const kept = {
  folders: async (account: Account) => (await import("../../offline/shelf")).restoreFolders(account),
  list: async (account: Account, key: string): Promise<Window | undefined> => (await import("../../offline/shelf")).restoreList(account, key),
};

/** The calls, from place `at` in a request on, that bring some messages and the rest of their conversations. */
export function headerCalls(accountId: string, at: number, which: Record<string, unknown>): Call[] {
  return [
    ["Email/get", { accountId, ...which, properties: ["threadId"] }],
    ["Thread/get", { accountId, "#ids": from(at, "Email/get", "/list/*/threadId") }],
    ["Email/get", { accountId, "#ids": from(at + 1, "Thread/get", "/list/*/emailIds"), properties: HEADER }],
  ];
}

/** Takes the answers to [headerCalls]. */
export async function takeHeaders(account: Account, answers: unknown[], asked: number) {
  const failed = answers.slice(0, 2).find((answer) => answer instanceof Problem);
  if (failed) throw failed;
  const [first, threads, emails] = answers as [Got<Email>, Got<Thread>, Got<Email> | Problem];
  account.state ??= first.state;
  account.takeGone(first.notFound, asked);
  // long conversations are more than one call may ask for
  const ids = [...new Set(threads.list.flatMap(({ emailIds }) => emailIds))];
  const inPortions = () => Promise.all(portions(ids).map((ids) => call<Got<Email>>("Email/get", { accountId: account.id, ids, properties: HEADER })));
  for (const got of emails instanceof Problem ? await inPortions() : [emails]) account.takeEmails(got.list, asked);
  account.takeThreads(threads.list, asked);
}

const coming = new Map<string, Promise<void>>();

/** Sees to it that these messages are known with their conversations. */
export async function needHeaders(account: Account, ids: string[]) {
  const key = (id: string) => `${account.id} ${id}`;
  const lacking = ids.filter((id) => !account.isWhole(id));
  let before: Promise<unknown> = Promise.resolve();
  for (const block of portions(lacking.filter((id) => !coming.has(key(id))), BLOCK)) {
    const asking = before.then(async () => {
      const asked = tick();
      await takeHeaders(account, await settled(headerCalls(account.id, 0, { ids: block })), asked);
      changed();
    }).finally(() => block.forEach((id) => coming.delete(key(id))));
    block.forEach((id) => coming.set(key(id), asking));
    before = asking;
  }
  await Promise.all(lacking.map((id) => coming.get(key(id))));
}

export const folderCall = (accountId: string): Call => ["Mailbox/get", { accountId, ids: null, properties: FOLDER }];

/** The session object names an account only by its address. */
export async function loadName(account: Account): Promise<void> {
  loadSharedSettings(account).catch(() => undefined);
  const [principal] = (await call<Got<{ name: string; email: string | null }>>("Principal/get", { ids: [account.id], properties: ["name", "email"] })).list;
  account.name = principal?.name;
  account.address = principal?.email ?? undefined;
  changed();
}

/** A search in another mailbox needs its address, but also works without it. */
export async function needName(account: Account): Promise<void> {
  if (!account.name && account !== accountOf()) await loadName(account).catch(() => undefined);
}

export async function loadFolders(account: Account) {
  const asked = tick();
  try {
    account.takeFolders((await call<Got<Folder>>(...folderCall(account.id))).list, asked);
  } catch (error) {
    account.error = error;
    if (isPassing(error) && !account.folders) await kept.folders(account).catch(() => undefined);
  }
  changed();
}
