// The menus of the message list, and the other menus of the first screen. They are loaded after it.
import { Menu } from "@mantine/core";

import { t } from "../../../shared/language";
import { createEventFromMessage } from "../../calendar/open";
import { compose, editAsNew, forwardAsAttachment } from "../../compose/open";
import { useManagesMailbox } from "../../jmap/session";
import { createRuleForSender } from "../../settings/open";
import { Icon, type IconName } from "../../shell/icon";
import { type Point, showPopup } from "../../shell/popup";
import { createTaskFromMessage } from "../../tasks/open";
import { TeamItems } from "../../team/menu-items";
import type { Commands } from "../commands";
import type { Account, Email } from "../data/account";
import { go, type Place, QUICK_FILTERS, SORT_ORDERS } from "../place";
import { openInWindow } from "../window/open";
import { viewName } from "../words";

export { showAccountMenu } from "../../shell/account-menu";
export { showFolderMenu } from "../folders/menu";
export { openRowInWindow } from "../window/open";

function Item({ icon, label, run }: { icon: IconName; label: string; run: (() => unknown) | undefined }) {
  return <Menu.Item leftSection={<Icon name={icon} size={17} />} disabled={!run} onClick={run}>{label}</Menu.Item>;
}

function MessageItems({ account, email }: { account: Account; email: Email }) {
  const write = (kind: "reply" | "all" | "forward") => () => compose({ kind, accountId: account.id, emailId: email.id });
  const sender = email.from?.[0]?.email;
  const mayManage = useManagesMailbox(account.id);
  return (
    <>
      <Item icon="mail" label={t("Open in new window")} run={() => openInWindow(account, email)} />
      <Item icon="reply" label={t("Reply")} run={write("reply")} />
      <Item icon="all" label={t("Reply all")} run={write("all")} />
      <Item icon="forward" label={t("Forward")} run={write("forward")} />
      <Item icon="clip" label={t("Forward as attachment")} run={() => forwardAsAttachment(account.id, email.id)} />
      <Item icon="drafts" label={t("Edit as new")} run={() => editAsNew(account.id, email.id)} />
      <Item icon="tasks" label={t("Create task")} run={() => createTaskFromMessage(account.id, email.id)} />
      <Item icon="calendar" label={t("Create event")} run={() => createEventFromMessage(account.id, email.id)} />
      <Item icon="filter" label={t("Create rule…")} run={sender && mayManage ? () => createRuleForSender(account.id, sender) : undefined} />
      <Menu.Divider />
    </>
  );
}

/** `message` is given when the menu belongs to a single row. */
export function showActions(at: Point, commands: Commands, message?: { account: Account; email: Email }): void {
  showPopup(at, t("Actions"), (
    <>
      {message && !message.email.keywords.$draft && <MessageItems {...message} />}
      <TeamItems target={commands.target} />
      {commands.hasUnread ? <Item icon="read" label={t("Mark as read")} run={commands.read} /> : <Item icon="mail" label={t("Mark as unread")} run={commands.unread} />}
      <Item icon="star" label={commands.isStarred ? t("Remove star") : t("Add star")} run={commands.star} />
      <Item icon="label" label={t("Labels…")} run={commands.label} />
      <Menu.Divider />
      {commands.restore && <Item icon="inbox" label={t("Restore")} run={commands.restore} />}
      <Item icon="archive" label={t("Archive")} run={commands.archive} />
      <Item icon="clock" label={t("Snooze…")} run={commands.snooze} />
      <Item icon="move" label={t("Move to…")} run={commands.move} />
      <Item icon="folder" label={t("Copy to…")} run={commands.copy} />
      <Item icon={commands.isJunk ? "inbox" : "junk"} label={commands.isJunk ? t("Not junk") : t("Report as junk")} run={commands.junk} />
      <Item icon="trash" label={t("Delete")} run={commands.remove} />
    </>
  ));
}

export function showViewOptions(at: Point, here: Place): void {
  const option = (name: "filter" | "sort", value: Place["filter" | "sort"], label: string) => (
    <Menu.RadioItem key={label} value={label} checked={here[name] === value} closeMenuOnClick onChange={() => go({ ...here, emailId: undefined, [name]: value })}>{label}</Menu.RadioItem>
  );
  showPopup(at, t("Filter and sort"), (
    <>
      <div role="group" aria-label={t("Filter")}>
        <Menu.Label>{t("Filter")}</Menu.Label>
        {option("filter", undefined, t("All"))}
        {QUICK_FILTERS.map((filter) => option("filter", filter, viewName(filter)))}
      </div>
      <Menu.Divider />
      <div role="group" aria-label={t("Sort")}>
        <Menu.Label>{t("Sort")}</Menu.Label>
        {option("sort", undefined, t("Newest first"))}
        {!here.scope && SORT_ORDERS.map((sort) => option("sort", sort, viewName(sort)))}
      </div>
    </>
  ));
}
