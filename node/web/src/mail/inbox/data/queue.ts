// Changes go to the node one after the other, and the node's changes come between them: so no answer overtakes another.
import { Problem } from "../../../shared/api/client";
import { plural } from "../../../shared/language";
import { call, type Changed, from, type Got, isPassing, problemOf, type SetAnswer, settled } from "../../jmap/client";
import { complain, notify } from "../../notices";
import { signal } from "../../shell/signal";
import { type Account, accountOf, type Change, changed, type Edit, type Email, type Folder, HEADER, type Thread, tick } from "./account";
import { folderCall } from "./headers";
import { listings } from "./listing";

/** With more changes than these, what is shown is asked for anew. */
const MOST_CHANGES = 200;
/** When a node that did not answer is tried again. */
const AGAIN = 4000;

/** Changes that the node does not have yet, the oldest first. */
export const waiting = signal<Change[]>([]);
/** Grows when lists may have changed at the node. */
export const caughtUp = signal(0);
/** Messages that have just come. */
export const arrived = signal<{ account: Account; emails: Email[] } | undefined>(undefined);

const answered = new Map<Change, (refused: string[]) => void>();
const behind = new Set<Account>();
let running: Promise<void> | undefined;
let timer: ReturnType<typeof setTimeout> | undefined;
let count = 0;

/** Shows a change and sends it. Tells whether all of it was stored; what is refused comes back, with the reason. */
export function enqueue(change: Change): Promise<boolean> {
  const settle = accountOf(change.accountId).expect(change);
  waiting.set([...waiting.get(), change]);
  changed();
  void work();
  return new Promise((resolve) => answered.set(change, (refused) => {
    settle(refused);
    resolve(refused.length === 0);
  }));
}

/** At most a portion of ids. */
export function change(account: Account, ids: string[], edit: Edit, seenIn?: Change["seenIn"]): Promise<boolean> {
  const key = `${Date.now()} ${String(++count).padStart(9, "0")} ${Math.random()}`;
  return enqueue({ key, accountId: account.id, ids, edit, seenIn });
}

/** Asks what has changed in an account. */
export function catchUp(account: Account): Promise<void> {
  behind.add(account);
  return work();
}

/** Ends when nothing is left to do, or the node does not answer. */
export function work(): Promise<void> {
  return (running ??= Promise.resolve().then(async () => {
    clearTimeout(timer);
    try {
      while (waiting.get().length > 0 || behind.size > 0) {
        const [next] = waiting.get();
        await (next ? send(next) : follow(behind.values().next().value!));
      }
    } catch {
      timer = setTimeout(() => void work(), AGAIN);
    }
    running = undefined;
  }));
}

/** Looks first, and destroys only if nothing has changed since it looked. Tells which were moved meanwhile. */
async function destroyUnmoved(change: Change, tries = 5): Promise<[SetAnswer, string[]]> {
  const { accountId, ids, seenIn } = change;
  const { list, state } = await call<Got<Email>>("Email/get", { accountId, ids, properties: ["mailboxIds"] });
  const moved = list.filter(({ id, mailboxIds }) => Object.keys(mailboxIds).some((folder) => !seenIn?.[id]?.[folder])).map(({ id }) => id);
  try {
    return [await call<SetAnswer>("Email/set", { accountId, ifInState: state, destroy: list.map(({ id }) => id).filter((id) => !moved.includes(id)) }), moved];
  } catch (error) {
    if (tries > 1 && error instanceof Problem && error.code === "stateMismatch") return destroyUnmoved(change, tries - 1);
    throw error;
  }
}

async function send(change: Change) {
  const { accountId, ids, edit } = change;
  const patch = "folder" in edit ? { mailboxIds: { [edit.folder]: true }, snoozed: edit.snoozed } : "keyword" in edit && { [`keywords/${edit.keyword}`]: edit.value || null };
  let refused: string[];
  try {
    const update = Object.fromEntries(ids.map((id) => [id, patch]));
    const [answer, moved] = patch ? [await call<SetAnswer>("Email/set", { accountId, update }), []] : await destroyUnmoved(change);
    if (moved.length > 0) notify({ text: plural(moved.length, "{n} message had been moved and was not deleted", "{n} messages had been moved and were not deleted") });
    // what is gone needs no change, and an answer that was lost leads here too
    const errors = Object.entries({ ...answer.notUpdated, ...answer.notDestroyed }).filter(([, error]) => error.type !== "notFound");
    if (errors.length > 0) complain(problemOf(errors[0][1]));
    refused = [...errors.map(([id]) => id), ...moved];
  } catch (error) {
    if (isPassing(error)) throw error;
    complain(error);
    refused = ids;
  }
  answered.get(change)!(refused);
  answered.delete(change);
  waiting.set(waiting.get().slice(1));
  behind.add(accountOf(accountId));
  changed();
}

async function follow(account: Account) {
  behind.delete(account);
  const { id: accountId, state } = account;
  const asked = tick();
  let answers: unknown[];
  try {
    answers = await settled(state === undefined ? [folderCall(accountId)] : [
      folderCall(accountId),
      ["Email/changes", { accountId, sinceState: state, maxChanges: MOST_CHANGES }],
      ["Email/get", { accountId, "#ids": from(1, "Email/changes", "/created"), properties: HEADER }],
      ["Email/get", { accountId, "#ids": from(1, "Email/changes", "/updated"), properties: HEADER }],
      ["Thread/get", { accountId, "#ids": from(2, "Email/get", "/list/*/threadId") }],
    ]);
    const passing = answers.find(isPassing);
    if (passing) throw passing;
  } catch (error) {
    if (!isPassing(error)) return;
    behind.add(account);
    throw error;
  }
  const [folders, changes, created, updated, threads] = answers as [Got<Folder>, Changed | undefined, Got<Email>, Got<Email>, Got<Thread>];
  if (!(folders instanceof Problem)) account.takeFolders(folders.list, asked);
  const isTold = changes && !answers.some((answer) => answer instanceof Problem) && !changes.hasMoreChanges;
  if (isTold) {
    account.takeEmails([...created.list, ...updated.list], asked);
    account.takeThreads(threads.list, asked);
    account.takeGone(changes.destroyed, asked);
    account.state = changes.newState;
    if (created.list.length > 0) arrived.set({ account, emails: created.list });
  } else {
    account.state = undefined;
    account.freshSince = tick();
  }
  const hasNew = !isTold || changes.created.length > 0;
  const hasAny = hasNew || !account.isSynchronized || changes.updated.length + changes.destroyed.length > 0;
  account.isSynchronized = !!isTold;
  for (const listing of listings.values()) {
    // a message that is read stays among the results of a search for unread ones
    if (listing.parts.some((part) => part.account === account) && (listing.source.isSnapshot ? hasNew : hasAny)) listing.outdate();
  }
  changed();
  caughtUp.set(caughtUp.get() + 1);
}
