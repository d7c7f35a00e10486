import "./mail.css";

import { useMediaQuery } from "@mantine/hooks";
import { lazy, Suspense, useEffect, useLayoutEffect, useMemo, useRef, useState } from "react";

import { t } from "../../shared/language";
import { compose } from "../compose/open";
import { accountsWith, useJmapSession } from "../jmap/session";
import { usePreferences } from "../preferences";
import { focusContent } from "../shell/focus";
import { Icon } from "../shell/icon";
import { useKeys } from "../shell/keys";
import { HoldTyping } from "../shell/typing";
import { question } from "./asking";
import { commandsOf, keysFor, ONE_PANE } from "./commands";
import { isSnoozedFolder, type Role, version } from "./data/account";
import { Folders } from "./folders/tree";
import { labelFor } from "./labels";
import { useChoice } from "./list/choice";
import { List } from "./list/list";
import { ListHead, ViewChips } from "./list/tools";
import { listingAt, STARRED } from "./listings";
import { OutOfOfficeBanner } from "./out-of-office";
import { place } from "./place";
import { Optional } from "./reading/optional";
import { Reading } from "./reading/pane";
import { loadScope, useAllMailboxes } from "./search/all-mailboxes";
import { Chips, SearchBox } from "./search/box";
import { folderName, roleName } from "./words";

const Dialogs = lazy(() => import("./dialogs/dialogs"));
const Returned = lazy(() => import("./list/returned"));
const LocalDrafts = lazy(() => import("../compose/local-drafts"));
const TeamViews = lazy(() => import("../team/views"));
const SearchScope = lazy(loadScope);
/** How often a list is asked for while the node is still reading older mail. */
const INDEXING = 4000;

export default function InboxPage() {
  version.use();
  const here = place.use();
  useAllMailboxes(!!here.scope);
  const asked = question.use();
  const { conversations, readingPane } = usePreferences();
  const isPhone = useMediaQuery(ONE_PANE, false, { getInitialValueInEffect: false });
  const pane = isPhone ? "off" : readingPane;
  const hasOtherMailboxes = accountsWith(useJmapSession(false), "mail").length > 1;
  const [showsFolders, setShowsFolders] = useState(false);

  const wanted = useMemo(() => listingAt(here), [here.accountId, here.folder, here.words, here.scope, here.filter, here.sort, here.teamView, conversations]);
  useEffect(() => {
    const again = () => {
      wanted.outdate();
      void wanted.look();
    };
    // results are not kept up to date as folders are
    if (wanted.window && wanted.source.isSnapshot) again();
    else void wanted.look();
    const timer = setInterval(() => wanted.window?.isIncomplete && again(), INDEXING);
    return () => clearInterval(timer);
  }, [wanted]);
  // while somebody types, the last results stay until the next are there
  const shown = useRef(wanted);
  if (!wanted.source.isSearch || wanted.window || wanted.error || !shown.current.source.isSearch || wanted.constructor !== shown.current.constructor) shown.current = wanted;
  const listing = shown.current;
  const { account } = listing;

  const [openPart, emailId] = listing.locate(here.emailId ?? "");
  const opened = openPart.account.email(emailId);
  const openKey = opened && (here.scope ? here.emailId : listing.keyOf(opened));
  const choice = useChoice(listing, openKey);
  const commands = commandsOf(here, listing, choice, opened);
  useKeys({
    j: () => commands.step(choice.index + 1), k: () => commands.step(choice.index - 1), o: () => commands.open(choice.index), u: commands.close,
    x: commands.tick, ...keysFor(commands), r: commands.reply, a: commands.replyAll, f: commands.forward,
    Escape: showsFolders ? () => setShowsFolders(false) : choice.count > 0 ? choice.clear : commands.close,
  });

  // the focus is never left on something that has gone
  const isReading = !!here.emailId;
  useLayoutEffect(() => {
    const { activeElement } = document;
    const isLost = activeElement === document.body || activeElement?.closest(".mail-reading") || !activeElement?.getClientRects().length;
    if (isLost && !isReading && !showsFolders) focusContent();
  }, [isReading, listing, showsFolders, choice.count === 0]);

  const folder = account.folder(listing.source.folder);
  const viewTitle = here.teamView === "mine" ? t("Assigned to me") : here.folder === STARRED ? t("Starred") : (labelFor(here.folder, account)?.name ?? roleName(here.folder as Role) ?? t("Mail"));
  const title = listing.source.isSearch ? t("Search results") : folder ? folderName(folder) : viewTitle;
  return (
    <div className="mail" data-pane={pane} data-reading={isReading || undefined} data-folders={showsFolders || undefined}>
      <SearchBox account={account} here={here} />
      <Folders here={here} isReady={!!listing.window || !!listing.error} isOver={showsFolders} onClose={() => setShowsFolders(false)} />
      <section className="mail-list" aria-label={t("Messages")} inert={(pane === "off" && isReading) || showsFolders}>
        <ListHead listing={listing} here={here} title={title} choice={choice} commands={commands} showFolders={() => setShowsFolders(true)} />
        {account.folders && <OutOfOfficeBanner account={account} />}
        {here.words !== undefined && (hasOtherMailboxes || here.scope) && <Optional><SearchScope listing={listing} here={here} /></Optional>}
        {here.words !== undefined && <Chips accounts={listing.parts.map((part) => part.account)} here={here} />}
        {account.members && <Optional><TeamViews account={account} here={here} /></Optional>}
        <ViewChips here={here} />
        {listing.window?.isIncomplete && <p className="mail-hint" role="status">{t("Older mail is still being indexed. There may be more.")}</p>}
        {folder?.role === "inbox" && account.folders?.some(isSnoozedFolder) && <Optional><Returned account={account} inbox={folder.id} here={here} /></Optional>}
        {(folder?.role ?? listing.source.folder) === "drafts" && <Optional><LocalDrafts /></Optional>}
        <List key={`${account.id} ${listing.source.key}`} listing={listing} label={title} choice={choice} commands={commands} openKey={openKey}
          commandsFor={(row) => commandsOf(here, listing, choice, opened, row)} isWide={!isPhone && pane !== "right"} />
        <button type="button" className="mail-write mail-write-floating" onClick={() => compose({ kind: "new" })}><Icon name="drafts" />{t("New message")}</button>
      </section>
      <Reading listing={listing} here={here} opened={opened} choice={choice} commands={commands} />
      <Suspense fallback={<HoldTyping />}>{asked && <Dialogs key={asked.kind} question={asked} />}</Suspense>
    </div>
  );
}
