// The list of a search in all mailboxes.
import { jmapSession } from "../../jmap/session";
import { type Account, accountOf, changed } from "../data/account";
import { Listing, listingOf, type Row, type Source } from "../data/listing";
import { parseMergedId } from "./merge";
import { MergedSearch } from "./merged-search";

export class MergedListing extends Listing {
  /** The search whose results are displayed. */
  search?: MergedSearch;
  private readonly partsByAccount = new Map<Account, Listing>();

  /** `account` is the mailbox in which the search was begun. */
  constructor(
    account: Account,
    source: Source,
    private readonly sourceIn: (account: Account) => Source,
  ) {
    super(account, source);
  }

  partFor(account: Account): Listing {
    const part = this.partsByAccount.get(account) ?? new Listing(account, this.sourceIn(account));
    this.partsByAccount.set(account, part);
    return part;
  }

  override get parts(): Listing[] {
    return this.search?.parts ?? [this.partFor(this.account)];
  }

  override locate(id: string): [Listing, string] {
    const { accountId = this.account.id, emailId } = parseMergedId(id);
    return [this.partFor(accountOf(accountId)), emailId];
  }

  override rowOf(id: string): Row | undefined {
    const [part, emailId] = this.locate(id);
    const row = part.rowOf(emailId);
    return row && { ...row, key: id, id, mailbox: this.search?.nameOf(part.account) };
  }

  protected override async ask(first: number, last: number): Promise<void> {
    // Rows that the user has removed would still take up positions in the old results.
    const isCurrent = !this.isStale && this.rows.length === this.window?.ids.length;
    this.isStale = false;
    const search =
      isCurrent && this.search ? this.search : new MergedSearch(this, await jmapSession());
    this.window = await search.read(first, last);
    this.search = search;
    this.error = undefined;
    changed();
  }
}

export function mergedListingOf(origin: Account, sourceIn: (account: Account) => Source): Listing {
  const source = sourceIn(origin);
  const merged = { ...source, key: `all ${source.key}` };
  return listingOf(origin, merged, () => new MergedListing(origin, merged, sourceIn));
}
