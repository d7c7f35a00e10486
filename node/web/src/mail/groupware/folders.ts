// Calendars, lists of tasks, notebooks and address books: one's own, and those that others share.
import { keepPreviousData, type QueryClient, useQuery } from "@tanstack/react-query";
import { useMemo } from "react";

import { Problem } from "../../shared/api/client";
import { t } from "../../shared/language";
import { type Call, type Got, settled } from "../jmap/client";
import { accountsWith, ownAccount, useJmapSession } from "../jmap/session";
import { withStored, WORKS_OFFLINE } from "../offline/fallback";
import { readRecord } from "../offline/record-store";
import { useOwnerNames } from "./owners";
import { changing, FRESH, type Patch, update, useFresh } from "./records";

export type FolderType = "Calendar" | "TaskList" | "Notebook" | "AddressBook";

export type Rights = Record<string, boolean | undefined>;

interface Stored {
  accountId: string;
  id: string;
  name: string;
  color?: string | null;
  sortOrder?: number;
  isDefault?: boolean;
  isVisible?: boolean;
  /** Present if the server generates the events of a calendar. */
  managedKind?: string;
  myRights: Rights;
  shareWith?: Record<string, Rights> | null;
  /** Present if the user sets the reminders of another account. The default is null if its owner has not chosen one. */
  ownerReminders?: { defaultReminder: string | null };
}

export interface Folder extends Stored {
  key: string;
  /** Its name in the reader's language, if it is one that the server gave. */
  title: string;
  /** With its owner, if that is somebody else. */
  label: string;
  colour: string;
  isOwn: boolean;
  owner: string;
  mayRead: boolean;
  mayWrite: boolean;
  maySetReminders: boolean;
}

const CALLS_AT_ONCE = 16;

export const colours = () => [
  ["#2f6fde", t("Blue")], ["#12866f", t("Teal")], ["#d9480f", t("Orange")], ["#8b46c9", t("Violet")],
  ["#3d8b27", t("Green")], ["#cf2f68", t("Pink")], ["#a87900", t("Ochre")], ["#667280", t("Grey")],
];

export const keyOf = (accountId: string, id: string) => `${accountId}-${id}`;

/** The query that holds the ids of the accounts that the last listing could not reach. */
export const unavailableKey = (type: FolderType) => ["unavailable accounts", type];

export async function foldersOf(client: QueryClient, type: FolderType, accounts: string[]): Promise<Stored[]> {
  const all: Stored[] = [];
  const unavailable: string[] = [];
  for (let at = 0; at < accounts.length; at += CALLS_AT_ONCE) {
    const some = accounts.slice(at, at + CALLS_AT_ONCE);
    const answers = await settled(some.map((accountId): Call => [`${type}/get`, { accountId, ids: null }]));
    answers.forEach((answer, place) => {
      const accountId = some[place];
      // a colleague's mailbox that is away must not take one's own folders with it
      if (answer instanceof Problem && accountId === ownAccount()) throw answer;
      if (answer instanceof Problem && answer.status === 503) unavailable.push(accountId);
      const list = answer instanceof Problem ? [] : (answer as Got<Stored>).list;
      list.sort((a, b) => Number(!!b.isDefault) - Number(!!a.isDefault) || (a.sortOrder ?? 0) - (b.sortOrder ?? 0) || a.name.localeCompare(b.name));
      all.push(...list.map((folder) => ({ ...folder, accountId })));
    });
  }
  client.setQueryData(unavailableKey(type), unavailable);
  return all;
}

const defaultNames = (): Map<string, string> => new Map([["Calendar", t("Calendar")], ["Tasks", t("Tasks")], ["Notes", t("Notes")], ["Contacts", t("Contacts")], ["Company", t("Company")]]);
const titleOf = ({ name }: Stored): string => defaultNames().get(name) ?? name;
export const hasDefaultName = ({ name }: Stored): boolean => defaultNames().has(name);

/** Colours come from other programs, and go into styles. */
function colourOf({ color, accountId, id, isDefault }: Stored): string {
  const given = /^#[0-9a-f]{6}/i.exec(color ?? "")?.[0];
  const sum = [...keyOf(accountId, id)].reduce((sum, letter) => sum + letter.charCodeAt(0), 0);
  return given?.toLowerCase() ?? colours()[isDefault && accountId === ownAccount() ? 0 : 1 + (sum % 7)][0];
}

async function storedFolders(type: FolderType, accounts: string[]) {
  const stored = await readRecord<Stored[]>(`folders/${type}`);
  return stored && { ...stored, value: stored.value.filter(({ accountId }) => accounts.includes(accountId)) };
}

export function useFolders(type: FolderType) {
  const session = useJmapSession();
  const accounts = accountsWith(session, type === "AddressBook" ? "contacts" : "calendars");
  const { data, error, refetch, isPlaceholderData } = useQuery({
    queryKey: [type, "list", accounts], placeholderData: keepPreviousData, ...FRESH, ...((type === "Calendar" || type === "AddressBook") && WORKS_OFFLINE),
    queryFn: ({ client, queryKey }) => withStored(queryKey, foldersOf(client, type, accounts), () => storedFolders(type, accounts)),
  });
  useFresh(type);
  const names = useOwnerNames(accounts);
  const folders = useMemo(() => data?.map((stored): Folder => {
    const [isOwn, owner, title] = [stored.accountId === ownAccount(), names?.[stored.accountId] || (session?.accounts[stored.accountId]?.name ?? ""), titleOf(stored)];
    const { mayRead, mayReadItems, mayWrite, mayWriteAll } = stored.myRights;
    return {
      ...stored, key: keyOf(stored.accountId, stored.id), title, label: isOwn ? title : `${title} (${owner})`, colour: colourOf(stored), isOwn, owner,
      mayRead: !!(mayRead ?? mayReadItems), mayWrite: !!(mayWrite ?? mayWriteAll), maySetReminders: isOwn || !!stored.ownerReminders,
    };
  }), [data, session, names]);
  // The user's own folders can arrive before the session names the other accounts.
  return { folders, error, refetch, isComplete: !!session && !!data && !isPlaceholderData };
}

export function changeFolder(type: FolderType, { accountId, id }: Folder, patch: Patch) {
  const shown = (list: Stored[]) => list.map((one) => (one.accountId === accountId && one.id === id ? { ...one, ...patch } : one));
  return changing(type, () => update(type, accountId, id, patch), shown);
}
