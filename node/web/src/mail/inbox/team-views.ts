// What the message list shows of a team inbox: its views, and the status of each conversation.
import { t } from "../../shared/language";
import { ownAccount } from "../jmap/client";
import { type Account, type Email, folderOf, isActivityLog, isSnoozedFolder } from "./data/account";
import type { Source } from "./data/listing";
import type { TeamView } from "./place";
import {
  ASSIGNED,
  assigneeKeyword,
  assigneeOf,
  CLOSED,
  isClosed,
  SETTLED_ROLES,
} from "./team-keywords";

export interface TeamStatus {
  assigneeId: string | undefined;
  isClosed: boolean;
}

export function statusOf(account: Account, email: Email): TeamStatus {
  const thread = account.around(email).filter(folderOf);
  const isSettled = (one: Email): boolean =>
    SETTLED_ROLES.some((role) => role === account.folder(folderOf(one))?.role);
  return { assigneeId: assigneeOf(thread), isClosed: isClosed(thread, isSettled) };
}

/** An entry of the activity log is no conversation that anybody could work on. */
export function isLogEntry(account: Account, email: Email): boolean {
  const folder = account.folder(folderOf(email));
  return !!folder && isActivityLog(folder);
}

export const memberName = (account: Account, id: string): string =>
  account.members?.find((member) => member.id === id)?.name ?? t("Former member");

/** Returns the text of a row's mark, if the row has one. */
export function teamMark(account: Account, email: Email): string | undefined {
  if (!account.members) return undefined;
  const { assigneeId, isClosed } = statusOf(account, email);
  return isClosed ? t("Closed") : assigneeId && memberName(account, assigneeId);
}

/** Lists the user's open conversations in all folders, because rules may file them anywhere. */
function assignedToUser(account: Account, collapse: boolean): Source {
  const settled = (): string[] =>
    (account.folders ?? [])
      .filter((one) => isSnoozedFolder(one) || SETTLED_ROLES.some((role) => role === one.role))
      .map(({ id }) => id);
  return {
    key: `mine ${collapse}`,
    collapse,
    needsFolders: true,
    holds: (folder) => !settled().includes(folder),
    filter: () => ({
      inMailboxOtherThan: settled(),
      notKeyword: CLOSED,
      someInThreadHaveKeyword: assigneeKeyword(ownAccount()),
    }),
  };
}

/** Narrows the list of a folder to a view. */
export function teamSource(account: Account, folder: Source, view: TeamView): Source {
  if (view === "mine") return assignedToUser(account, folder.collapse);
  const unassigned = view === "unassigned" && { noneInThreadHaveKeyword: ASSIGNED };
  return {
    ...folder,
    key: `${folder.key} ${view}`,
    needsFolders: true,
    isFiltered: true,
    filter: () => ({ ...folder.filter(), notKeyword: CLOSED, ...unassigned }),
  };
}
