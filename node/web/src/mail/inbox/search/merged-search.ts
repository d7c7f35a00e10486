// Runs a search in each mailbox. JMAP has no query that spans accounts.
import { Problem } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { calls, from, type Got, type Queried } from "../../jmap/client";
import { accountsWith, type JmapSession } from "../../jmap/session";
import { type Account, accountOf, type Folder, PORTION, tick } from "../data/account";
import { BLOCK, folderCall, needName } from "../data/headers";
import { type Listing, NEWEST_FIRST, type Window } from "../data/listing";
import { mailboxName } from "../mailboxes";
import { type Hit, mergedId, mergeResults, type Results } from "./merge";
import type { MergedListing } from "./merged-listing";

/** A mailbox that does not respond must not hold back the results of the others for long. */
const TIMEOUT_MS = 10_000;

type Page = Queried & { isIncomplete?: boolean };

/** Reads the results of one mailbox. */
class MailboxResults implements Results {
  hits: Hit[] = [];
  isComplete = false;
  /** The server is still indexing older mail. */
  isIndexing = false;
  /** Why the mailbox could not be searched. */
  error?: Error;
  private ids: string[] = [];
  /** The last ID that the server has returned. Unlike a position, it stays valid when mail arrives. */
  private anchor?: string;
  private reportedTotal = 0;

  constructor(readonly part: Listing) {}

  get total(): number {
    return this.isComplete ? this.hits.length : Math.max(this.reportedTotal, this.hits.length);
  }

  /** Records a failure instead of throwing it. */
  async readPage(): Promise<void> {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    try {
      await this.loadFolders(signal);
      await needName(this.part.account);
      await this.query(signal);
    } catch (error) {
      this.hits = [];
      this.ids = [];
      this.anchor = undefined;
      // If the last hit has been deleted, the mailbox is read again from the beginning.
      if (error instanceof Problem && error.code === "anchorNotFound") return;
      this.error = signal.aborted
        ? new Error(t("The server is not responding."))
        : (error as Error);
      this.isComplete = true;
    }
  }

  /** An action on all results needs the list of each mailbox. */
  updatePart(): void {
    this.part.window = { position: 0, ids: [...this.ids], total: this.total, asked: tick() };
  }

  private async loadFolders(signal: AbortSignal): Promise<void> {
    const { account } = this.part;
    if (account.folders) return;
    const asked = tick();
    const [{ list }] = await calls<[Got<Folder>]>([folderCall(account.id)], { signal });
    account.takeFolders(list, asked);
  }

  private async query(signal: AbortSignal): Promise<void> {
    const { account, source } = this.part;
    const accountId = account.id;
    const { anchor } = this;
    const limit = anchor ? PORTION : BLOCK;
    const range = anchor ? { anchor, anchorOffset: 1 } : { calculateTotal: true };
    const query = { accountId, filter: source.filter(), sort: NEWEST_FIRST, limit, ...range };
    const get = { accountId, "#ids": from(0, "Email/query", "/ids"), properties: ["receivedAt"] };
    const [page, { list }] = await calls<[Page, Got<Hit>]>(
      [
        ["Email/query", query],
        ["Email/get", get],
      ],
      { signal },
    );
    const dates = new Map(list.map(({ id, receivedAt }) => [id, receivedAt]));
    for (const id of page.ids.filter((id) => dates.has(id))) {
      this.ids.push(id);
      this.hits.push({ id: mergedId(accountId, id), receivedAt: dates.get(id)! });
    }
    this.anchor = page.ids.at(-1);
    this.reportedTotal = page.total ?? this.reportedTotal;
    this.isComplete = page.ids.length < limit;
    this.isIndexing = !!page.isIncomplete;
  }
}

export class MergedSearch {
  readonly parts: Listing[];
  private readonly mailboxes: MailboxResults[];

  constructor(
    private readonly listing: MergedListing,
    private readonly session: JmapSession,
  ) {
    this.parts = accountsWith(session, "mail").map((id) => listing.partFor(accountOf(id)));
    this.mailboxes = this.parts.map((part) => new MailboxResults(part));
  }

  nameOf(account: Account): string {
    return mailboxName(account, this.session);
  }

  errorOf(part: Listing): Error | undefined {
    return this.mailboxes.find((results) => results.part === part)?.error;
  }

  /** Returns a window that contains these rows. It fails only if no mailbox can be searched. */
  async read(first: number, last: number): Promise<Window> {
    const { mailboxes } = this;
    const hits = await this.readThrough(last);
    if (mailboxes.every(({ error }) => error)) throw mailboxes[0].error;
    const ids = (start: number, end: number): string[] =>
      hits.slice(start, end).map(({ id }) => id);
    // The previous results stay on the screen until the new rows are complete. The list retries a failure.
    await this.listing.loadHeaders(ids(first, last + 1)).catch(() => undefined);
    mailboxes.forEach((results) => results.updatePart());
    const position = Math.min(hits.length, Math.max(0, Math.floor((first + last - PORTION) / 2)));
    return {
      position,
      ids: ids(position, position + PORTION),
      total: mailboxes.reduce((sum, { total }) => sum + total, 0),
      asked: tick(),
      isIncomplete: mailboxes.some(({ isIndexing }) => isIndexing),
    };
  }

  private async readThrough(last: number): Promise<Hit[]> {
    for (;;) {
      const { hits, exhausted } = mergeResults(this.mailboxes);
      if (hits.length > last || exhausted.length === 0) return hits;
      await Promise.all(exhausted.map((results) => results.readPage()));
    }
  }
}
