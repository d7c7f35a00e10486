// Chooses between a search in one mailbox and in all, and names the mailboxes that were not searched.
import "./scope.css";

import type { ReactElement } from "react";

import { t } from "../../../shared/language";
import { useJmapSession } from "../../jmap/session";
import type { Listing } from "../data/listing";
import { mailboxName } from "../mailboxes";
import { go, type Place } from "../place";
import { allMailboxes } from "./all-mailboxes";
import { combineCommands } from "./combined-commands";
import { conditionOf } from "./filter";
import { MergedListing, mergedListingOf } from "./merged-listing";
import { termsOf, textOf } from "./terms";

allMailboxes.listingOf = mergedListingOf;
allMailboxes.combineCommands = combineCommands;

interface Props {
  listing: Listing;
  here: Place;
}

/** A term such as `in:Projects` can be valid in only some mailboxes. The others then find nothing. */
function unknownTermIn({ account }: Listing, parts: Listing[], words: string): string | undefined {
  const term = termsOf(words).find(
    (one) => !conditionOf(one, account) && parts.some((part) => conditionOf(one, part.account)),
  );
  return term && t("It has no folder or label for “{term}”.", { term: textOf([term]) });
}

function Omissions({ listing, words }: { listing: MergedListing; words: string }): ReactElement {
  const { search, parts } = listing;
  const retry = (): void => {
    listing.outdate();
    void listing.look();
  };
  const omission = (part: Listing): ReactElement | undefined => {
    const error = search?.errorOf(part);
    const reason = error?.message ?? unknownTermIn(part, parts, words);
    if (!search || !reason) return undefined;
    return (
      <p key={part.account.id} className="mail-banner">
        <span>
          {t("{mailbox} was not searched.", { mailbox: search.nameOf(part.account) })} {reason}
        </span>
        {error && (
          <button type="button" onClick={retry}>
            {t("Try again")}
          </button>
        )}
      </p>
    );
  };
  return <div role="status">{parts.map(omission)}</div>;
}

export default function SearchScope({ listing, here }: Props): ReactElement {
  const session = useJmapSession();
  // Merged results are always sorted by date.
  const option = (scope: Place["scope"], label: string): ReactElement => (
    <button
      type="button"
      aria-pressed={here.scope === scope}
      onClick={() =>
        here.scope !== scope && go({ ...here, scope, emailId: undefined, sort: undefined }, true)
      }
    >
      <bdi>{label}</bdi>
    </button>
  );
  return (
    <>
      <div className="mail-scope" role="group" aria-label={t("Search in")}>
        {option(undefined, mailboxName(listing.account, session))}
        {option("all", t("All mailboxes"))}
      </div>
      {listing instanceof MergedListing && <Omissions listing={listing} words={here.words ?? ""} />}
    </>
  );
}
