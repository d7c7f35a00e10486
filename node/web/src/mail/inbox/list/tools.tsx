import { plural, t } from "../../../shared/language";
import { compose } from "../../compose/open";
import { ownAccount, useManagesMailbox } from "../../jmap/session";
import { settingsAddress } from "../../settings/open";
import { history } from "../../shell/address";
import { Icon, Tool } from "../../shell/icon";
import { ask } from "../asking";
import type { Commands } from "../commands";
import type { Listing } from "../data/listing";
import { mayPost, useMailboxName } from "../mailboxes";
import { go, type Place } from "../place";
import { replyTarget } from "../reading/reply-target";
import { viewName } from "../words";
import type { Choice } from "./choice";
import { openMenu, pointBelow } from "./open-menu";

function ReplyTools() {
  const target = replyTarget.use();
  const button = (kind: "reply" | "all" | "forward", label: string, keys: string) => (
    <Tool icon={kind} className="mail-reply-tool" label={label} caption={label} keys={keys} disabled={!target} onClick={() => target && compose({ kind, ...target })} />
  );
  return <>{button("reply", t("Reply"), "r")}{button("all", t("Reply all"), "a")}{button("forward", t("Forward"), "f")}</>;
}

/** Shows as many captions as fit into the toolbar. Their width depends on the language and the font. */
function fitCaptions(tools: HTMLDivElement): () => void {
  const bar = tools.parentElement!;
  const observer = new ResizeObserver(() => {
    for (const captions of ["all", "some", "none"]) {
      tools.dataset.captions = captions;
      if (bar.scrollWidth <= bar.clientWidth) break;
    }
  });
  observer.observe(bar);
  return () => observer.disconnect();
}

/** For the ticked rows, or the open conversation. */
export function Tools({ commands, isOpen, isReadOnOpen }: { commands: Commands; isOpen?: boolean; isReadOnOpen?: boolean }) {
  const button = (run: (() => unknown) | undefined) => ({ onClick: run, disabled: !run });
  return (
    <div className="mail-tools" ref={fitCaptions}>
      {isOpen && <ReplyTools />}
      {commands.restore
        ? <Tool icon="inbox" label={t("Restore")} caption={t("Restore")} onClick={commands.restore} />
        : <Tool icon="archive" label={t("Archive")} caption={t("Archive")} keys="e" {...button(commands.archive)} />}
      <Tool icon="trash" label={t("Delete")} caption={t("Delete")} keys="#" {...button(commands.remove)} />
      {commands.isJunk
        ? <Tool icon="inbox" className="mail-junk-tool" label={t("Not junk")} caption={t("Not junk")} keys="!" {...button(commands.junk)} />
        : <Tool icon="junk" className="mail-junk-tool" label={t("Report as junk")} caption={t("Junk")} keys="!" {...button(commands.junk)} />}
      <Tool icon="move" label={t("Move to…")} caption={t("Move")} keys="v" {...button(commands.move)} />
      <Tool icon="clock" className="mail-snooze-tool" label={t("Snooze…")} caption={t("Snooze")} keys="b" {...button(commands.snooze)} />
      {commands.hasUnread && !isReadOnOpen
        ? <Tool icon="read" label={t("Mark as read")} caption={t("Read|mark as")} keys="Shift+I" {...button(commands.read)} />
        : <Tool icon="mail" label={t("Mark as unread")} caption={t("Unread|mark as")} keys="Shift+U" {...button(commands.unread)} />}
      <Tool icon="more" label={t("More")} caption={t("More")} aria-haspopup="menu"
        onClick={({ currentTarget }) => openMenu(({ showActions }) => showActions(pointBelow(currentTarget), commands))} />
    </div>
  );
}

/** Shows the filter and the sort order that are in effect. */
export function ViewChips({ here }: { here: Place }) {
  const chip = (name: "filter" | "sort") => here[name] && (
    <button type="button" aria-label={t("Remove {name}", { name: viewName(here[name]) })} onClick={() => go({ ...here, [name]: undefined })}>
      {viewName(here[name])}<Icon name="close" size={13} />
    </button>
  );
  return (here.filter || here.sort) && <div className="mail-chips">{chip("filter")}{chip("sort")}</div>;
}

interface Props { listing: Listing; here: Place; title: string; choice: Choice; commands: Commands; showFolders: () => void }

export function ListHead({ listing, here, title, choice, commands, showFolders }: Props) {
  const { account, source, total } = listing;
  const folder = account.folder(source.folder);
  const ownerName = useMailboxName(account);
  const mailbox = here.scope ? t("All mailboxes") : ownerName;
  const mayRecover = useManagesMailbox(account.id);
  const mayEmpty = (folder?.role === "trash" || folder?.role === "junk") && folder.myRights.mayRemoveItems && total > 0 && !source.isFiltered;
  const length = here.words !== undefined ? plural(total, "{n} result", "{n} results")
    : source.collapse ? plural(total, "{n} conversation", "{n} conversations") : plural(total, "{n} message", "{n} messages");
  return (
    <div className="mail-bar">
      {choice.count === 0 && <Tool icon="menu" label={t("Folders")} className="mail-to-folders" onClick={showFolders} />}
      <button type="button" role="checkbox" className="mail-tick" aria-label={t("Select all")} title={t("Select all")} disabled={total === 0}
        aria-checked={choice.count > 0 && (choice.count === total || "mixed")} onClick={choice.count > 0 ? choice.clear : choice.tickAll} />
      <h1 className={choice.count > 0 ? "unseen" : undefined}><bdi>{title}</bdi>{mailbox && <small title={mailbox}><bdi>{mailbox}</bdi></small>}</h1>
      <span className="mail-count" role={choice.count > 0 || !source.folder ? "status" : undefined}>
        {choice.count > 0 ? plural(choice.count, "{n} selected", "{n} selected") : total > 0 && length}
      </span>
      {choice.count > 0 && <Tools commands={commands} />}
      {choice.count === 0 && folder?.role === "trash" && mayRecover && (
        <button type="button" className="shell-button" title={t("Recover deleted items")} onClick={() => history.push(settingsAddress("/settings/recover", account.id))}>{t("Recover…")}</button>
      )}
      {choice.count === 0 && folder?.role === "junk" && account.id === ownAccount() && (
        <button type="button" className="shell-button" onClick={() => history.push("/settings/quarantine")}>{t("Quarantine")}</button>
      )}
      {choice.count === 0 && folder && !account.folder("inbox") && mayPost(account, folder) && (
        <button type="button" className="shell-button" onClick={() => ask({ kind: "post", account, folder })}>{t("New post")}</button>
      )}
      {choice.count === 0 && mayEmpty && <button type="button" className="shell-button" onClick={() => ask({ kind: "empty", account, folder })}>{t("Empty")}</button>}
      {choice.count === 0 && (
        <Tool icon="sort" label={t("Filter and sort")} caption={t("Filter")} aria-haspopup="menu"
          onClick={({ currentTarget }) => openMenu(({ showViewOptions }) => showViewOptions(pointBelow(currentTarget), here))} />
      )}
    </div>
  );
}
