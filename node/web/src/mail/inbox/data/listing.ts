// A list of any length: of its ids only a window around what is seen is in the browser.
import { Problem } from "../../../shared/api/client";
import { type Call, from, type Got, isPassing, type Queried, settled } from "../../jmap/client";
import { READING_TIMEOUT } from "../../offline/stalled";
import { type Account, changed, type Email, type Folder, folderOf, PORTION, tick, version } from "./account";
import { BLOCK, folderCall, headerCalls, kept, needHeaders, needName, takeHeaders } from "./headers";

export interface Window { position: number; ids: string[]; total: number; asked: number; isIncomplete?: boolean }

export interface Row {
  /** Stays when messages of its conversation come and go. */
  key: string;
  id: string;
  account: Account;
  /** The name of the mailbox, in a list that spans several. */
  mailbox?: string;
  /** The newest of `emails`; missing until its header has come. */
  email?: Email;
  /** What is done to the row is done to these: of a conversation only what is in the folder. */
  emails: Email[];
}

export interface Comparator { property: string; isAscending: boolean }

export interface Source {
  /** Names the list within its account. */
  key: string;
  filter: () => Record<string, unknown>;
  /** Whether what is in this folder can be in the list. */
  holds: (folder: string) => boolean;
  /** Id or role of the folder; a search has none. */
  folder?: string;
  /** One row for each conversation. */
  collapse: boolean;
  /** The filter cannot be made before the folders are known. */
  needsFolders?: boolean;
  /** The rows show the words that were found. */
  isSearch?: boolean;
  /** The default is newest first. */
  sort?: Comparator[];
  /** The list shows only some messages of its folder. */
  isFiltered?: boolean;
  /** The list is reloaded only when it is opened or mail arrives, so that a message does not vanish from a list of unread ones while it is being read. */
  isSnapshot?: boolean;
}

export const NEWEST_FIRST = [{ property: "receivedAt", isAscending: false }];
/** Rows beyond those in sight whose headers are asked for. */
const AHEAD = 15;

export class Listing {
  window?: Window;
  error?: unknown;
  /** Something has changed since the window was asked for. */
  protected isStale = true;
  private isBusy = false;
  private sight = { first: 0, last: 20 };
  private made?: { version: number; rows: Row[] };

  constructor(readonly account: Account, readonly source: Source) {}

  /** The lists of single mailboxes that this list consists of. */
  get parts(): Listing[] {
    return [this];
  }

  /** Returns the part that a row belongs to, and the ID of its message there. */
  locate(id: string): [Listing, string] {
    return [this, id];
  }

  /** Returns the message IDs of those rows that belong to a part. */
  idsIn(part: Listing, ids: string[]): string[] {
    return ids.map((id) => this.locate(id)).flatMap(([owner, id]) => (owner === part ? id : []));
  }

  async loadHeaders(ids: string[]): Promise<void> {
    await Promise.all(this.parts.map((part) => needHeaders(part.account, this.idsIn(part, ids))));
  }

  get position() {
    return this.window?.position ?? 0;
  }

  get total() {
    return this.window ? Math.max(0, this.window.total - this.window.ids.length + this.rows.length) : 0;
  }

  /** The rows from [position] on, as they are with the changes that the node does not have yet. */
  get rows(): Row[] {
    if (this.made?.version !== version.get()) this.made = { version: version.get(), rows: this.makeRows() };
    return this.made.rows;
  }

  at = (index: number): Row | undefined => this.rows[index - this.position];

  indexOf(key: string | undefined): number | undefined {
    const at = this.rows.findIndex((row) => row.key === key || row.id === key);
    return at < 0 ? undefined : at + this.position;
  }

  keyOf = (email: Email) => (this.source.collapse ? `thread ${email.threadId}` : email.id);

  /** `undefined` if nothing of it is in the list any more. */
  rowOf(id: string): Row | undefined {
    const known = this.account.email(id);
    if (!known) return { key: id, id, account: this.account, emails: [] };
    const emails = (this.source.collapse ? this.account.around(known) : [known]).filter((email) => {
      const folder = folderOf(email);
      return folder && this.source.holds(folder);
    });
    const email = emails.at(-1);
    return email && { key: this.keyOf(email), id: email.id, account: this.account, email, emails };
  }

  private makeRows(): Row[] {
    if (!this.window) return [];
    const { ids, asked, position, total } = this.window;
    const rows = [...new Map(ids.flatMap((id) => this.rowOf(id) ?? []).map((row) => [row.key, row])).values()];
    // what is moved here, mostly by undo, takes its place before the node says so
    const arrived = this.source.folder && !this.source.isFiltered && !this.source.sort ? this.account.movedSince(asked) : [];
    for (const row of arrived.flatMap(({ id }) => this.rowOf(id) ?? [])) {
      if (rows.some(({ key, id }) => key === row.key || id === row.id)) continue;
      const at = rows.findIndex(({ email }) => email && email.receivedAt <= row.email!.receivedAt);
      if (at > 0 || (at === 0 && position === 0)) rows.splice(at, 0, row);
      else if (at < 0 && position + ids.length >= total && rows.every(({ email }) => email)) rows.push(row);
    }
    return rows;
  }

  /** It is asked for again when it is next looked at. */
  outdate() {
    this.isStale = true;
  }

  /** Brings what these rows need. One request at a time: what is scrolled past meanwhile is never asked for. */
  async look(sight = this.sight) {
    this.sight = sight;
    if (this.isBusy) return;
    this.isBusy = true;
    const stalled = setTimeout(() => this.window || this.restore().then(changed), READING_TIMEOUT);
    try {
      for (let asked; asked !== this.sight || this.isStale; ) {
        asked = this.sight;
        await this.fill();
      }
    } catch (error) {
      this.isStale = true;
      this.error = error;
      if (isPassing(error) && !this.window) await this.restore();
      changed();
    } finally {
      clearTimeout(stalled);
      this.isBusy = false;
    }
  }

  private async restore() {
    if (!this.account.folders) await kept.folders(this.account).catch(() => undefined);
    const stored = await kept.list(this.account, this.source.key).catch(() => undefined);
    this.window ??= stored;
  }

  private async fill() {
    const first = Math.max(0, this.sight.first - AHEAD);
    const last = this.sight.last + AHEAD;
    const isCovered = this.window && first >= this.position && Math.min(last, this.total - 1) < this.position + this.rows.length;
    if (this.isStale || !isCovered) await this.ask(first, last, !this.window || first > this.position + this.rows.length || last < this.position);
    const near = (from: number, to: number) => this.rows.slice(Math.max(0, from - this.position), Math.max(0, to + 1 - this.position)).map(({ id }) => id);
    if (near(first, last).map((id) => this.locate(id)).every(([part, id]) => part.account.isWhole(id))) return;
    await this.loadHeaders(near(first - AHEAD, last + AHEAD));
  }

  /** One request for the ids, and after a jump for the headers too; the first one also brings the folders. */
  protected async ask(first: number, last: number, withHeaders: boolean): Promise<void> {
    const { account, source } = this;
    if (source.needsFolders && !account.folders) this.takeFolders((await settled([folderCall(account.id)]))[0], tick());
    if (source.isSearch) await needName(account);
    const limit = withHeaders ? Math.max(BLOCK, last - first + 1) : PORTION;
    const position = withHeaders ? first : Math.max(0, Math.floor((first + last - PORTION) / 2));
    const query = { accountId: account.id, filter: source.filter(), sort: source.sort ?? NEWEST_FIRST, collapseThreads: source.collapse, position, limit, calculateTotal: true };
    const needsFolders = !account.folders;
    const calls: Call[] = [["Email/query", query]];
    if (withHeaders) calls.push(...headerCalls(account.id, 1, { "#ids": from(0, "Email/query", "/ids") }));
    if (needsFolders) calls.push(folderCall(account.id));
    this.isStale = false;
    const asked = tick();
    const answers = await settled(calls);
    if (needsFolders) this.takeFolders(answers.at(-1), asked);
    // with the folders known, the filter can name an id
    if (answers[0] instanceof Problem && needsFolders) return this.ask(first, last, withHeaders);
    if (answers[0] instanceof Problem) throw answers[0];
    if (withHeaders) await takeHeaders(account, answers.slice(1), asked);
    const { ids, total = 0, isIncomplete } = answers[0] as Queried & { isIncomplete?: boolean };
    this.window = { position: Math.min(position, total), ids, total, asked, isIncomplete };
    this.error = undefined;
    changed();
  }

  private takeFolders(answer: unknown, asked: number) {
    if (answer instanceof Problem) throw answer;
    this.account.takeFolders((answer as Got<Folder>).list, asked);
  }
}

/** So many lists are remembered. */
const MOST = 12;
export const listings = new Map<string, Listing>();

export function listingOf(account: Account, source: Source, create = () => new Listing(account, source)): Listing {
  const key = `${account.id} ${source.key}`;
  const listing = listings.get(key) ?? create();
  listings.delete(key);
  listings.set(key, listing);
  if (listings.size > MOST) listings.delete(listings.keys().next().value!);
  return listing;
}

/** `folder` is an id or a role: the inbox is asked for before its id is known. */
export function folderSource(account: Account, folder: string, collapse: boolean): Source {
  const name = account.folder(folder)?.role ?? folder;
  const filter = () => {
    const id = account.folder(name)?.id;
    return id || /^f\d/.test(name) ? { inMailbox: id ?? name } : { inMailboxRole: name };
  };
  let known: string | undefined;
  const holds = (id: string) => id === (known ??= account.folder(name)?.id);
  return { key: `${name} ${collapse}`, folder: name, collapse, filter, holds };
}

export const folderListing = (account: Account, folder: string, collapse: boolean): Listing => listingOf(account, folderSource(account, folder, collapse));
