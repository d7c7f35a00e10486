// What can be done to messages. All of it shows at once, and all but deleting from the trash can be undone.
import { plural, t } from "../../shared/language";
import { call, type Got, type Queried, set } from "../jmap/client";
import { complain, notify } from "../notices";
import { signal } from "../shell/signal";
import { type Account, type Edit, type Email, type Folder, folderOf, PORTION, portions, type Role } from "./data/account";
import { loadFolders } from "./data/headers";
import { type Listing, NEWEST_FIRST } from "./data/listing";
import { change } from "./data/queue";
import { folderName } from "./words";

type Known = Pick<Email, "id" | "mailboxIds" | "keywords" | "snoozed">;

/** Some messages, or all of a list, which may be a million, but for some. */
export type Target = { account: Account; emails: Email[] } | { account: Account; listing: Listing; except: Set<string> };

export const countOf = (target: Target) =>
  ("emails" in target ? target.emails.length : (target.account.folders?.find(({ id }) => target.listing.source.folder && !target.listing.source.isFiltered && target.listing.source.holds(id))?.totalEmails ?? target.listing.total) - target.except.size);

type Back = [ids: string[], edit: Edit][];

const ROLE_NAMES: Record<Role, string> = { inbox: "INBOX", drafts: "Drafts", sent: "Sent", archive: "Archive", junk: "Junk", trash: "Trash" };

/** Undoing a snooze restores both the folder and the previous return time of each message. */
function planSnooze(emails: Known[]): [string[], Back] {
  const groups = new Map<string, Back[number]>();
  for (const { id, mailboxIds, snoozed = null } of emails) {
    const edit = { folder: Object.keys(mailboxIds)[0], snoozed };
    const key = JSON.stringify(edit);
    groups.set(key, [[...(groups.get(key)?.[0] ?? []), id], edit]);
  }
  return [emails.map(({ id }) => id), [...groups.values()]];
}

/** A scheduled message is filed in Sent, and deleting it does not stop it. */
export const mayHoldScheduled = (folder: Folder | undefined): boolean => folder?.role === "sent" || folder?.role === "trash";

/** Those that the edit changes, and the edits that take it back. */
function plan(emails: Known[], edit: Edit): [string[], Back] {
  if ("snoozed" in edit) return planSnooze(emails);
  const isChanged = (email: Known) => ("keyword" in edit ? !!email.keywords[edit.keyword] !== edit.value : !("folder" in edit && email.mailboxIds[edit.folder]));
  const touched = emails.filter(isChanged);
  const ids = touched.map(({ id }) => id);
  if ("keyword" in edit) return [ids, [[ids, { ...edit, value: !edit.value }]]];
  const origins = "folder" in edit ? new Set(touched.flatMap((email) => Object.keys(email.mailboxIds))) : [];
  return [ids, [...origins].map((folder) => [touched.filter((email) => email.mailboxIds[folder]).map(({ id }) => id), { folder }])];
}

/** Shows how far long work is, and lets it be stopped. */
function progress() {
  const state = { isStopped: false, show, end: () => {} };
  function show(text: string) {
    state.end();
    state.end = notify({ text, seconds: Infinity, action: { label: t("Stop"), run: () => (state.isStopped = true) } });
  }
  return state;
}

/** The ids of a whole list are taken before anything is changed: mail that comes meanwhile is not among them. */
async function allIds({ account, source }: Listing, work: ReturnType<typeof progress>): Promise<string[]> {
  const ids: string[] = [];
  while (!work.isStopped) {
    work.show(plural(ids.length, "Collecting: {n} message", "Collecting: {n} messages"));
    const start = ids.length > 0 ? { anchor: ids.at(-1), anchorOffset: 1 } : {};
    const found = await call<Queried>("Email/query", { accountId: account.id, filter: source.filter(), sort: NEWEST_FIRST, limit: 5000, ...start });
    if (found.ids.length === 0) return ids;
    ids.push(...found.ids);
  }
  return [];
}

/** Hands the messages of a target to `step`, portion by portion, until that says no. */
export async function inTurn(target: Target, step: (emails: Known[]) => Promise<boolean>) {
  const work = progress();
  try {
    const ids = "emails" in target ? target.emails.map(({ id }) => id) : (await allIds(target.listing, work)).filter((id) => !target.except.has(id));
    for (const [at, some] of portions(ids).entries()) {
      if (work.isStopped) break;
      work.show(t("{done} of {all} done", { done: at * PORTION, all: ids.length }));
      const { list } = await call<Got<Known>>("Email/get", { accountId: target.account.id, ids: some, properties: ["mailboxIds", "keywords", "snoozed"] });
      // what was moved away since it was collected is not meant any more
      if (!(await step("emails" in target ? list : list.filter(({ mailboxIds }) => Object.keys(mailboxIds).some(target.listing.source.holds))))) break;
    }
  } catch (error) {
    complain(error);
  }
  work.end();
}

/** `told` says what was done to so many messages; without it nothing is said. */
export async function apply(target: Target, edit: Edit, told?: (n: number) => string) {
  const { account } = target;
  const back: Back = [];
  let count = 0;
  const step = (emails: Known[]) => {
    const [ids, inverse] = plan(emails, edit);
    if (ids.length === 0) return Promise.resolve(true);
    back.push(...inverse);
    count += ids.length;
    const isDeleted = "destroy" in edit || ("folder" in edit && account.folder(edit.folder)?.role === "trash");
    if (isDeleted && emails.some(({ mailboxIds }) => Object.keys(mailboxIds).some((id) => mayHoldScheduled(account.folder(id))))) {
      import("../compose/scheduled").then(({ warnIfScheduled }) => warnIfScheduled(account.id, ids)).catch(() => undefined);
    }
    return change(account, ids, edit, "destroy" in edit ? Object.fromEntries(emails.map(({ id, mailboxIds }) => [id, mailboxIds])) : undefined);
  };
  const sent = "emails" in target ? Promise.all(portions(target.emails).map(step)) : (await inTurn(target, step), undefined);
  if (count === 0 || !told) return;
  const undo = back.length > 0 ? () => back.forEach(([ids, edit]) => void change(account, ids, edit)) : undefined;
  const withdraw = notify({ text: told(count), undo, seconds: sent ? undefined : 30 });
  if ((await sent)?.every((isStored) => !isStored)) withdraw();
}

/** As by reading them. */
export const noteRead = (account: Account, emails: Email[]) =>
  apply({ account, emails: emails.filter((email) => account.folder(folderOf(email))?.myRights.maySetSeen) }, { keyword: "$seen", value: true });

/** The IDs of the messages that the user last marked as read or unread. */
export const markedByUser = signal<string[]>([]);

export function markRead(target: Target, value: boolean) {
  if ("emails" in target) markedByUser.set(target.emails.map(({ id }) => id));
  return apply(target, { keyword: "$seen", value }, (n) =>
    (value ? plural(n, "{n} message marked as read", "{n} messages marked as read") : plural(n, "{n} message marked as unread", "{n} messages marked as unread")));
}

export const star = (target: Target, value: boolean) => apply(target, { keyword: "$flagged", value }, (n) =>
  (value ? plural(n, "{n} message starred", "{n} messages starred") : plural(n, "{n} message unstarred", "{n} messages unstarred")));

/** A conversation has a star if any of its messages has; the newest one gets it. */
export function toggleStar(account: Account, emails: Email[]) {
  const has = emails.some((email) => email.keywords.$flagged);
  return star({ account, emails: has ? emails : emails.slice(-1) }, !has);
}

export const setLabel = (target: Target, keyword: string, value: boolean) => apply(target, { keyword, value });

export const destroy = (target: Target) => apply(target, { destroy: true }, (n) => plural(n, "{n} message deleted", "{n} messages deleted"));

export const destinationName = (folder: Folder, { name }: Account): string => (name ? `${folderName(folder)} (${name})` : folderName(folder));

export const movedTo = (folder: Folder, account: Account) => (n: number) =>
  plural(n, "{n} message moved to {folder}", "{n} messages moved to {folder}", { folder: destinationName(folder, account) });

export const move = (target: Target, folder: Folder, to = target.account) =>
  (to === target.account ? apply(target, { folder: folder.id }, movedTo(folder, to)) : import("./move-across").then(({ moveAcross }) => moveAcross(target, to, folder), complain));

/** To the folder with a role, which is made if there is none. */
export async function file(target: Target, role: Role) {
  const { account } = target;
  try {
    if (!account.folder(role)) {
      await set("Mailbox", { accountId: account.id, create: { made: { name: ROLE_NAMES[role], role } } });
      await loadFolders(account);
    }
    const folder = account.folder(role);
    if (!folder) throw account.error;
    await move(target, folder);
  } catch (error) {
    complain(error);
  }
}
