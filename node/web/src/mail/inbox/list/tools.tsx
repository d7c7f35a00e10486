import { plural, t } from "../../../shared/language";
import { ownAccount } from "../../jmap/session";
import { history } from "../../shell/address";
import { Tool } from "../../shell/icon";
import { ask } from "../asking";
import type { Commands } from "../commands";
import type { Listing } from "../data/listing";
import type { Choice } from "./choice";

/** For the ticked rows, or the open conversation. */
export function Tools({ commands, isOpen }: { commands: Commands; isOpen?: boolean }) {
  const button = (run: (() => unknown) | undefined) => ({ onClick: run, disabled: !run });
  return (
    <>
      <Tool icon="archive" label={t("Archive")} keys="e" {...button(commands.archive)} />
      <Tool icon="trash" label={t("Delete")} keys="#" {...button(commands.remove)} />
      <Tool icon={commands.isJunk ? "inbox" : "junk"} label={commands.isJunk ? t("Not junk") : t("Report as junk")} keys="!" {...button(commands.junk)} />
      <Tool icon="move" label={t("Move to…")} keys="v" {...button(commands.move)} />
      {commands.hasUnread && !isOpen
        ? <Tool icon="read" label={t("Mark as read")} keys="Shift+I" {...button(commands.read)} />
        : <Tool icon="mail" label={t("Mark as unread")} keys="Shift+U" {...button(commands.unread)} />}
      <Tool icon="star" label={t("Star")} keys="s" {...button(commands.star)} />
    </>
  );
}

interface Props { listing: Listing; title: string; choice: Choice; commands: Commands; showFolders: () => void }

export function ListHead({ listing, title, choice, commands, showFolders }: Props) {
  const { account, source, total } = listing;
  const folder = account.folder(source.folder);
  const mayEmpty = (folder?.role === "trash" || folder?.role === "junk") && folder.myRights.mayRemoveItems && total > 0;
  const length = !source.folder ? plural(total, "{n} result", "{n} results")
    : source.collapse ? plural(total, "{n} conversation", "{n} conversations") : plural(total, "{n} message", "{n} messages");
  return (
    <div className="mail-bar">
      {choice.count === 0 && <Tool icon="menu" label={t("Folders")} className="mail-to-folders" onClick={showFolders} />}
      <button type="button" role="checkbox" className="mail-tick" aria-label={t("Select all")} title={t("Select all")} disabled={total === 0}
        aria-checked={choice.count > 0 && (choice.count === total || "mixed")} onClick={choice.count > 0 ? choice.clear : choice.tickAll} />
      <h1 className={choice.count > 0 ? "unseen" : undefined}><bdi>{title}</bdi></h1>
      <span className="mail-count" role={choice.count > 0 || !source.folder ? "status" : undefined}>
        {choice.count > 0 ? plural(choice.count, "{n} selected", "{n} selected") : total > 0 && length}
      </span>
      {choice.count > 0 && <Tools commands={commands} />}
      {choice.count === 0 && folder?.role === "trash" && account.id === ownAccount() && (
        <button type="button" className="shell-button" title={t("Recover deleted items")} onClick={() => history.push("/settings/recover")}>{t("Recover…")}</button>
      )}
      {choice.count === 0 && mayEmpty && <button type="button" className="shell-button" onClick={() => ask({ kind: "empty", account, folder })}>{t("Empty")}</button>}
    </div>
  );
}
