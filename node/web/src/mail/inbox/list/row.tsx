import { lazy, memo, type ReactNode } from "react";

import { plural, t } from "../../../shared/language";
import type { Address } from "../../compose/open";
import type { Label } from "../../preferences";
import { Icon, Tool } from "../../shell/icon";
import { mayHoldScheduled } from "../actions";
import { accountOf, type Email, folderOf, isUnread } from "../data/account";
import type { Listing, Row } from "../data/listing";
import { labelsOn } from "../labels";
import { Optional } from "../reading/optional";
import { shownOf } from "../reading/shown";
import { teamMark } from "../team-views";
import { firstNameOf, folderName, isMe, longTime, nameOf, plain, shortTime, subjectOf } from "../words";
import { describeMarks, MarkIcons } from "./mark-icons";
import { marksOf } from "./marks";
import { useIsPrivate } from "./private-mark";
import { isOrganisation } from "./organisation";

const ScheduledMark = lazy(() => import("../../compose/scheduled-mark"));

/** With the words that were found, as the node marks them (RFC 8621 §5). */
export interface Snippet { subject: string | null; preview: string | null }

const ENTITIES: Record<string, string | undefined> = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'", "#39": "'", "#x27": "'" };

/** Never as markup: the marks are cut out, and the rest is text. */
function marked(snippet: string): ReactNode {
  const text = (part: string) => plain(part).replace(/&(#?\w+);/g, (whole, name: string) => (Object.hasOwn(ENTITIES, name) ? ENTITIES[name]! : whole));
  return snippet.split(/<\/?mark>/).map((part, at) => (at % 2 === 1 ? <mark key={at}>{text(part)}</mark> : text(part)));
}

/** Several people are listed by their first names, because a full name can itself contain a comma. */
function people(email: Email, shown: Email[], isOutgoing: boolean, mailboxName: string | undefined): string {
  const all: (Address | undefined)[] = isOutgoing ? [...(email.to ?? []), ...(email.cc ?? [])].slice(0, 5) : shown.map(({ from }) => from?.[0]);
  const distinct = [...new Map(all.map((who) => [who?.email.toLowerCase(), who])).values()];
  const shortName = (who: Address | undefined) => (who && (who.name === mailboxName || isOrganisation(who)) ? nameOf(who) : firstNameOf(who));
  const names = distinct.map((who) => (!isOutgoing && isMe(who) ? t("me") : distinct.length > 1 ? shortName(who) : nameOf(who)));
  if (isOutgoing) return t("To: {names}", { names: names.join(", ") || "…" });
  return (names.length > 3 ? [names[0], "…", ...names.slice(-2)] : names).join(", ");
}

/** What a row shows, as plain values: it is drawn again only if one of them changes. */
export function factsOf({ source }: Listing, { account, mailbox, email, emails }: Row) {
  if (!email) return undefined;
  const folder = account.folder(folderOf(email));
  const shown = source.collapse ? shownOf(account, email) : emails;
  return {
    who: people(email, shown, folder?.role === "sent" || folder?.role === "drafts", account.name),
    subject: subjectOf(email),
    preview: plain(email.preview),
    received: email.receivedAt,
    snoozedUntil: email.snoozed?.until,
    mayBeScheduled: mayHoldScheduled(folder),
    count: shown.length,
    isUnread: emails.some(isUnread),
    isStarred: emails.some(({ keywords }) => keywords.$flagged),
    isAnswered: !!email.keywords.$answered,
    isForwarded: !!email.keywords.$forwarded,
    hasDraft: shown.some(({ keywords }) => keywords.$draft),
    hasAttachment: shown.some((one) => one.hasAttachment),
    mailbox,
    ...marksOf(shown),
    accountId: account.id,
    emailIds: shown.map(({ id }) => id).join(" "),
    folder: !source.folder && folder ? folderName(folder) : undefined,
    labelsJson: JSON.stringify(labelsOn(emails, account)),
    teamMark: teamMark(account, email),
    canMove: !!folder?.myRights.mayRemoveItems,
    canArchive: folder?.role !== "archive" && (account.folder("archive")?.myRights.mayAddItems ?? account === accountOf()),
  };
}

type Props = Partial<NonNullable<ReturnType<typeof factsOf>>> & { index: number; top: number; isTicked: boolean; isCursor: boolean; isOpen: boolean; hasMenu: boolean; snippet?: Snippet };

export const rowId = (index: number) => `mail-row-${index}`;

/** These buttons are only for the mouse. The keyboard and screen readers reach the same commands through the context menu. */
function HoverActions({ canArchive, isUnread }: Props) {
  return (
    <span className="mail-row-actions" aria-hidden>
      {canArchive && <Tool icon="archive" label={t("Archive")} tabIndex={-1} data-do="archive" />}
      <Tool icon="trash" label={t("Delete")} tabIndex={-1} data-do="remove" />
      <Tool icon={isUnread ? "read" : "mail"} label={isUnread ? t("Mark as read") : t("Mark as unread")} tabIndex={-1} data-do={isUnread ? "read" : "unread"} />
    </span>
  );
}

/** Clicks and drags are the list's business: it knows the row by `data-index`. */
export const RowView = memo(function RowView(props: Props) {
  const { index, who, subject, received, count = 0, snippet } = props;
  const marks = { ...props, isPrivate: useIsPrivate(props.accountId, props.emailIds) };
  const labels = JSON.parse(props.labelsJson ?? "[]") as Label[];
  const common = { id: rowId(index), role: "row", className: "mail-row", "aria-rowindex": index + 1, "data-index": index, style: { top: props.top } };
  if (!received) return <div {...common} data-waiting><div role="gridcell"><span className="unseen">{t("Loading")}</span></div></div>;
  const time = shortTime(received);
  const snoozed = props.snoozedUntil && t("Until {time}", { time: longTime(props.snoozedUntil) });
  const name = [
    props.isUnread && t("unread"), who, subject, time, props.hasAttachment && t("has attachment"), props.isStarred && t("starred"),
    props.isAnswered && t("Answered"), props.isForwarded && t("Forwarded"), ...describeMarks(marks).map(([, mark]) => mark),
    count > 1 && plural(count, "{n} message", "{n} messages"), ...labels.map((label) => label.name), snoozed, props.teamMark, props.folder, props.mailbox,
  ];
  return (
    <div {...common} draggable aria-label={name.filter(Boolean).join(", ")} aria-selected={props.isTicked} aria-current={props.isOpen || undefined}
      data-unread={props.isUnread || undefined} data-cursor={props.isCursor || undefined} data-menu={props.hasMenu || undefined}>
      <div role="gridcell" className="mail-row-marks">
        <button type="button" role="checkbox" className="mail-tick" tabIndex={-1} data-do="tick" aria-checked={props.isTicked} aria-label={t("Select")} />
        <button type="button" className="mail-star" tabIndex={-1} data-do="star" aria-pressed={props.isStarred} aria-label={t("Star")}><Icon name="star" size={17} /></button>
      </div>
      <div role="gridcell" className="mail-row-text">
        <div>
          <bdi className="mail-row-who">{who}</bdi>
          {props.mailbox && <bdi className="mail-chip mail-row-mailbox" title={props.mailbox}>{props.mailbox}</bdi>}
          {count > 1 && <span className="mail-chip">{count}</span>}
          {props.hasDraft && <span className="mail-row-draft">{t("Draft")}</span>}
          {props.teamMark && <bdi className="mail-chip">{props.teamMark}</bdi>}
          <time dateTime={received}>{time}</time>
        </div>
        <div>
          <MarkIcons {...marks} />
          {props.isAnswered && <Icon name="reply" size={14} />}
          {props.isForwarded && <Icon name="forward" size={14} />}
          <bdi className="mail-row-subject">{snippet?.subject ? marked(snippet.subject) : subject}</bdi>
          <span className="mail-row-gap" />
          {labels.map((label) => <bdi key={label.keyword} className="mail-chip mail-label" style={{ color: label.colour }}><span>{label.name}</span></bdi>)}
          {snoozed && <span className="mail-chip" style={{ maxInlineSize: "none" }}>{snoozed}</span>}
          {props.mayBeScheduled && <Optional><ScheduledMark accountId={props.accountId!} emailIds={props.emailIds!} /></Optional>}
          {props.hasAttachment && <Icon name="clip" size={15} />}
          {props.folder && <bdi className="mail-chip">{props.folder}</bdi>}
        </div>
        <div><bdi className="mail-row-preview">{snippet?.preview ? marked(snippet.preview) : props.preview}</bdi></div>
        {props.canMove && <HoverActions {...props} />}
      </div>
    </div>
  );
});
