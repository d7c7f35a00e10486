// What is known of the mail of each account: what the node has said, and over it the changes that are on their way there.
import type { Address } from "../../compose/open";
import { ownAccount } from "../../jmap/session";
import type { Label } from "../../preferences";
import { signal } from "../../shell/signal";
import type { Member } from "./shared-settings";
import type { MarkedEmail } from "../list/marks";

export type Role = "inbox" | "drafts" | "sent" | "archive" | "junk" | "trash";
export const ROLES: Role[] = ["inbox", "drafts", "sent", "archive", "junk", "trash"];

export type Rights = Partial<Record<
  "mayReadItems" | "mayAddItems" | "mayRemoveItems" | "maySetSeen" | "maySetKeywords" | "mayCreateChild" | "mayRename" | "mayDelete" | "mayShare", boolean
>>;

export interface Folder {
  id: string;
  name: string;
  parentId: string | null;
  role: Role | null;
  sortOrder?: number;
  totalEmails: number;
  unreadEmails: number;
  myRights: Rights;
}
export const FOLDER = ["name", "parentId", "role", "sortOrder", "totalEmails", "unreadEmails", "myRights"];

/** What a list needs of a message; the node has it without reading the message. */
export interface Email extends MarkedEmail {
  id: string;
  blobId: string;
  threadId: string;
  mailboxIds: Record<string, boolean>;
  keywords: Record<string, boolean | undefined>;
  receivedAt: string;
  from: Address[] | null;
  to: Address[] | null;
  cc: Address[] | null;
  subject: string | null;
  preview: string;
  hasAttachment: boolean;
  snoozed?: { until: string } | null;
}
export const HEADER = ["blobId", "threadId", "mailboxIds", "keywords", "receivedAt", "from", "to", "cc", "subject", "preview", "hasAttachment", "snoozed", "importance", "schedulingMethod"];

export interface Thread { id: string; emailIds: string[] }

export type Edit = { folder: string; snoozed?: Email["snoozed"] } | { keyword: string; value: boolean } | { destroy: true };

/** One `Email/set`. */
export interface Change {
  key: string;
  accountId: string;
  ids: string[];
  edit: Edit;
  /** With `destroy`: the folders that each was seen in. One that has left them since is spared. */
  seenIn?: Record<string, Email["mailboxIds"]>;
}

/** Most ids in one `/get` or `/set`. */
export const PORTION = 500;

/** The server returns snoozed messages only from the top-level folder with this name. */
export const SNOOZED = "Snoozed";
export const isSnoozedFolder = ({ name, parentId }: Folder): boolean => name === SNOOZED && !parentId;

/** The server creates this read-only folder in shared mailboxes. It has a fixed name and no role. */
export const isActivityLog = ({ name, parentId, myRights }: Folder): boolean => name === "Who did what" && !parentId && !myRights.mayAddItems;

export const folderOf = (email: Email): string | undefined => Object.keys(email.mailboxIds)[0];
export const isUnread = (email: Email) => !email.keywords.$seen && !email.keywords.$draft;
export const portions = <T>(all: T[], size = PORTION) => Array.from({ length: Math.ceil(all.length / size) }, (_, at) => all.slice(at * size, (at + 1) * size));

/** Grows with every change of anything here. */
export const version = signal(0);
export const changed = () => version.set(version.get() + 1);

let ticks = 0;
/** Orders requests and changes: an answer knows nothing of what was stored after it was asked for. */
export const tick = () => ++ticks;

function edited(email: Email, edit: Edit): Email {
  if ("keyword" in edit) return { ...email, keywords: { ...email.keywords, [edit.keyword]: edit.value } };
  return "folder" in edit ? { ...email, mailboxIds: { [edit.folder]: true }, snoozed: edit.snoozed } : { ...email, mailboxIds: {} };
}

interface Overlay { change: Change; stored: number }

export class Account {
  /** Of `Email`, from which changes are asked for. */
  state?: string;
  /** Whether `state` came from `Email/changes`. One that came with headers can be newer than the lists. */
  isSynchronized = false;
  /** What was asked for before this tick is shown until it has been asked for again. */
  freshSince = 1;
  /** The display name of another user's mailbox or of a shared mailbox. */
  name?: string;
  /** The labels of such a mailbox, if the user may read them. */
  labels?: Label[];
  /** Defined only for a team inbox. */
  members?: Member[];
  /** The address of such a mailbox. */
  address?: string;
  /** Why there are no folders. */
  error?: unknown;
  private told?: { list: Folder[]; asked: number };
  private counted?: { version: number; list: Folder[] };
  private emails = new Map<string, { email: Email; asked: number }>();
  /** The messages that have had each keyword, except for system keywords. */
  private idsByKeyword = new Map<string, Set<string>>();
  private threads = new Map<string, { ids: string[]; asked: number }>();
  /** For each email its changes, in order, that the node's last word may lack. */
  private overlays = new Map<string, Overlay[]>();
  /** What these changes do to the counters. */
  private counts = new Map<Overlay, [folder: string | undefined, total: number, unread: number][]>();

  constructor(readonly id: string) {}

  get folders(): Folder[] | undefined {
    if (!this.told) return undefined;
    if (this.counted?.version === version.get()) return this.counted.list;
    const byId = new Map(this.told.list.map((folder) => [folder.id, { ...folder }]));
    for (const [id, total, unread] of [...this.counts.values()].flat()) {
      const folder = byId.get(id!);
      if (folder) Object.assign(folder, { totalEmails: folder.totalEmails + total, unreadEmails: folder.unreadEmails + unread });
    }
    return (this.counted = { version: version.get(), list: [...byId.values()] }).list;
  }

  /** By its id or its role. */
  folder(name: string | undefined): Folder | undefined {
    return this.folders?.find(({ id, role }) => id === name || role === name);
  }

  email(id: string): Email | undefined {
    const known = this.emails.get(id)?.email;
    return known && (this.overlays.get(id) ?? []).reduce((email, { change }) => edited(email, change.edit), known);
  }

  /** As the node has it. */
  toldEmail = (id: string) => this.emails.get(id)?.email;
  toldFolders = () => this.told?.list;
  threadIds = (threadId: string) => this.threads.get(threadId)?.ids;

  /** The messages of its conversation that are known, the oldest first. */
  around(email: Email): Email[] {
    const ids = this.threadIds(email.threadId) ?? [];
    return (ids.includes(email.id) ? ids : [...ids, email.id]).flatMap((id) => this.email(id) ?? []);
  }

  /** Returns the keywords on the loaded messages, except for system keywords. */
  customKeywords(): string[] {
    const has = (email: Email | undefined, keyword: string) => email?.keywords[keyword] && folderOf(email);
    return [...this.idsByKeyword].filter(([keyword, ids]) => [...ids].some((id) => has(this.email(id), keyword))).map(([keyword]) => keyword);
  }

  isFresh = (id: string) => (this.emails.get(id)?.asked ?? 0) >= this.freshSince;

  /** The message, its conversation and all messages in that are known. */
  isWhole(id: string): boolean {
    const thread = this.threads.get(this.toldEmail(id)?.threadId ?? "");
    return this.isFresh(id) && !!thread && thread.asked >= this.freshSince && thread.ids.every(this.isFresh);
  }

  /** Messages whose last move an answer of this tick may lack. */
  movedSince(asked: number): Email[] {
    return [...this.moves].filter(({ stored }) => stored > asked).flatMap(({ change }) => change.ids.flatMap((id) => this.email(id) ?? []));
  }
  private moves = new Set<Overlay>();

  takeFolders(list: Folder[], asked: number) {
    if (this.told && this.told.asked > asked) return;
    this.told = { list, asked };
    this.counted = this.error = undefined;
    for (const overlay of this.counts.keys()) if (overlay.stored < asked) this.counts.delete(overlay);
  }

  takeEmails(list: Email[], asked: number) {
    for (const email of list) {
      if ((this.emails.get(email.id)?.asked ?? 0) > asked) continue;
      this.emails.set(email.id, { email, asked });
      for (const keyword of Object.keys(email.keywords)) {
        if (!keyword.startsWith("$")) this.idsByKeyword.set(keyword, (this.idsByKeyword.get(keyword) ?? new Set<string>()).add(email.id));
      }
      this.keepOverlays(email.id, ({ stored }) => stored > asked);
    }
  }

  takeThreads(list: Thread[], asked: number) {
    for (const { id, emailIds } of list) if ((this.threads.get(id)?.asked ?? 0) <= asked) this.threads.set(id, { ids: emailIds, asked });
  }

  /** A message that is gone is in no folder. */
  takeGone(ids: string[], asked: number) {
    this.takeEmails(ids.flatMap((id) => this.toldEmail(id) ?? []).map((email) => ({ ...email, mailboxIds: {} })), asked);
  }

  private keepOverlays(id: string, holds: (overlay: Overlay) => boolean) {
    const rest = this.overlays.get(id)?.filter(holds);
    if (rest?.length) this.overlays.set(id, rest);
    else this.overlays.delete(id);
  }

  /** Shows a change at once. What is returned is called with the ids that the node has refused, when it has answered. */
  expect(change: Change): (refused: string[]) => void {
    const overlay = { change, stored: Infinity };
    const known = change.ids.flatMap((id) => this.email(id) ?? []);
    const count = (emails: Email[]) => this.counts.set(overlay, emails.flatMap((before) => {
      const after = edited(before, change.edit);
      return [[folderOf(before), -1, -isUnread(before)], [folderOf(after), 1, +isUnread(after)]];
    }));
    count(known);
    for (const id of change.ids) this.overlays.set(id, [...(this.overlays.get(id) ?? []), overlay]);
    if ("folder" in change.edit && known.length > 0) this.moves.add(overlay);
    return (refused) => {
      overlay.stored = tick();
      for (const id of refused) this.keepOverlays(id, (one) => one !== overlay);
      // of a million that were changed at once only a few are ever looked at
      for (const id of change.ids) if (!this.emails.has(id)) this.keepOverlays(id, (one) => one !== overlay);
      count(known.filter(({ id }) => !refused.includes(id)));
      // by then every list that is shown has been asked for again
      setTimeout(() => this.moves.delete(overlay), 60_000);
    };
  }
}

export const accounts = new Map<string, Account>();

export function accountOf(id = ownAccount()): Account {
  return accounts.get(id) ?? accounts.set(id, new Account(id)).get(id)!;
}
