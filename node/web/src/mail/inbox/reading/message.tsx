import { Menu, useComputedColorScheme } from "@mantine/core";
import { lazy, useState } from "react";

import { t } from "../../../shared/language";
import { createEventFromMessage } from "../../calendar/open";
import { type Address, compose, editAsNew, forwardAsAttachment } from "../../compose/open";
import { downloadAddress, ownAccount } from "../../jmap/client";
import { preferItem, usePreferences } from "../../preferences";
import { Avatar } from "../../shell/avatar";
import { Icon, Tool } from "../../shell/icon";
import { reachable } from "../../shell/state";
import { createTaskFromMessage } from "../../tasks/open";
import { Author } from "../../team/author";
import { Delegate } from "../../team/delegate";
import { destroy, file, markRead, mayHoldScheduled, toggleStar } from "../actions";
import { ask } from "../asking";
import { type Account, accountOf, type Email, folderOf } from "../data/account";
import { place } from "../place";
import { openInWindow } from "../window/open";
import { MarkIcons } from "../list/mark-icons";
import { marksOf } from "../list/marks";
import { isMe, longTime, nameOf, plain, shortTime, subjectOf } from "../words";
import { adaptToDarkTheme } from "./dark-theme";
import { useDetails, viewAddress } from "./details";
import { fileName } from "./files";
import { Frame, print, type Seen } from "./frame";
import { Importance, Note, Pictures, Unsubscribe, Warnings, WhyJunk } from "./notes";
import { Optional } from "./optional";
import { PartList } from "./part-list";
import { People } from "./people";
import { prepareQuotes } from "./quoted-text";
import { SenderMenu } from "./sender-menu";

const Invitation = lazy(() => import("../../calendar/invitation"));
const OneClickUnsubscribe = lazy(() => import("./one-click-unsubscribe"));
const ScheduledMark = lazy(() => import("../../compose/scheduled-mark"));
const ReceiptRequest = lazy(() => import("./receipt-request"));

/** A message of a conversation that is not being read. */
export function Folded({ accountId, email, unfold }: { accountId: string; email: Email; unfold: () => void }) {
  const from = email.from?.[0];
  // An inline editor hides the drafts that it saves. In another mailbox, one that was there before may be a colleague's.
  const [isEarlierDraft] = useState(() => accountId !== ownAccount() && !document.querySelector(".mail-conversation .compose"));
  const account = accountOf(accountId);
  const folder = account.folder(folderOf(email));
  const names = [...(email.to ?? []), ...(email.cc ?? [])].slice(0, 10).map((one) => (isMe(one) ? t("me|recipient") : nameOf(one))).join("; ");
  return (
    <button type="button" className="mail-folded" data-draft={(email.keywords.$draft && !isEarlierDraft) || undefined} aria-expanded={false} onClick={unfold}>
      <Avatar name={from?.name ?? ""} address={from?.email ?? ""} />
      <span>
        <span className="mail-folded-names"><bdi>{nameOf(from)}</bdi>{email.keywords.$draft && <span className="mail-row-draft">{t("Draft")}</span>}{names && <bdi>{t("To: {names}", { names })}</bdi>}</span>
        {folder?.role === "sent" && !account.members ? <Delegate accountId={accountId} email={email} /> : <Author accountId={accountId} email={email} />}
        <bdi>{plain(email.preview)}</bdi>
      </span>
      {mayHoldScheduled(folder) && <Optional><ScheduledMark accountId={accountId} emailIds={email.id} /></Optional>}
      <MarkIcons {...marksOf([email])} />
      {email.hasAttachment && <span role="img" aria-label={t("has attachment")}><Icon name="clip" size={18} /></span>}
      <time dateTime={email.receivedAt}>{shortTime(email.receivedAt)}</time>
    </button>
  );
}

/** `isActive`: it is in sight, and not only made ready. */
export function Message({ account, email, isActive, fold }: { account: Account; email: Email; isActive: boolean; fold?: () => void }) {
  const { data: details } = useDetails(account.id, email.id);
  const { picturesFrom } = usePreferences();
  const isReachable = reachable.use();
  const isDark = useComputedColorScheme("light", { getInitialValueInEffect: false }) === "dark";
  const [wishes, setWishes] = useState<{ remote?: boolean; whole?: boolean; dark?: number }>({});
  const [seen, setSeen] = useState<Seen>();

  const from = email.from?.[0];
  const sender = from?.email.toLowerCase() ?? "";
  const folder = account.folder(folderOf(email));
  const isProven = details?.trust.sender === "proven" && folder?.role !== "junk";
  const isTrusted = isProven && picturesFrom.includes(sender);
  // the sender is not told of a message that is only made ready
  const remote = details?.remotePictures === "blocked" && isActive && (wishes.remote ?? (isTrusted && isReachable));
  // Mode 0 keeps the original colours, 1 adapts them unless the message is designed, and 2 removes them.
  const dark = isDark && (wishes.dark ?? 1);
  const address = viewAddress(account.id, email.id, { remote, whole: !!wishes.whole, dark });
  const prepare = (view: Document) => {
    prepareQuotes(view);
    if (dark === 1) adaptToDarkTheme(view);
  };
  // Unsubscribing from spam would confirm the address to its sender.
  const mayUnsubscribe = folder?.role !== "junk" && details?.trust.sender !== "failed";
  const unsubscribeLinks = <Unsubscribe urls={details?.["header:List-Unsubscribe:asURLs"] ?? []} />;
  const write = (kind: "reply" | "all" | "forward" | "draft") => () => compose({ kind, accountId: account.id, emailId: email.id });
  const alone = { account, emails: [email] };
  const hasTrash = folder?.role !== "trash" && account.folder("trash")?.myRights.mayAddItems;
  const saved = `${fileName(subjectOf(email)).slice(0, 100)}.eml`;
  const others = (people: Address[] | null | undefined) => people?.filter((one) => one.email.toLowerCase() !== sender);

  return (
    <article className="mail-message" aria-label={t("Message from {name}", { name: nameOf(from) })} data-email={email.id}>
      <header>
        <Avatar name={from?.name ?? ""} address={sender} />
        <div className="mail-sender">
          <div>{from ? <SenderMenu accountId={account.id} sender={from} /> : <b>{nameOf(from)}</b>} {from?.name && <bdi className="mail-address">{`<${plain(from.email)}>`}</bdi>}</div>
          <Author accountId={account.id} email={email} />
          <People label={t("To|recipient")} people={email.to} />
          <People label={t("Cc")} people={email.cc} />
          <People label={t("Bcc")} people={details?.bcc} />
          <People label={t("Sent by")} people={others(details?.sender)} />
          <People label={t("Reply-To")} people={others(details?.replyTo)} />
          {details && <Importance details={details} />}
          {details?.isPrivate && <div className="mail-importance">{t("Private")}</div>}
        </div>
        <time dateTime={email.receivedAt}>{longTime(email.receivedAt)}</time>
        <div className="mail-message-tools">
          <Tool icon="star" className="mail-star" label={t("Star this message")} aria-pressed={!!email.keywords.$flagged} disabled={!folder?.myRights.maySetKeywords}
            onClick={() => void toggleStar(account, [email])} />
          {!email.keywords.$draft && (
            <>
              <Tool icon="reply" label={t("Reply")} onClick={write("reply")} />
              <Tool icon="all" label={t("Reply all")} onClick={write("all")} />
              <Tool icon="forward" label={t("Forward")} onClick={write("forward")} />
            </>
          )}
          <Menu position="bottom-end" shadow="md" withInitialFocusPlaceholder={false}>
            <Menu.Target><Tool icon="more" label={t("More actions for this message")} /></Menu.Target>
            <Menu.Dropdown>
              {fold && <Menu.Item onClick={fold}>{t("Collapse")}</Menu.Item>}
              {folder?.myRights.maySetSeen && <Menu.Item onClick={() => void markRead(alone, false)}>{t("Mark as unread")}</Menu.Item>}
              {folder?.myRights.mayRemoveItems && (
                <Menu.Item onClick={() => void (hasTrash ? file(alone, "trash") : ask({ kind: "destroy", account, count: 1, run: () => void destroy(alone) }))}>{t("Delete this message")}</Menu.Item>
              )}
              {isDark && (
                <Menu.Item onClick={() => setWishes({ ...wishes, dark: dark !== 1 ? 1 : seen?.sheet === "dark" ? 0 : 2 })}>{seen?.sheet === "dark" ? t("Show original colours") : t("Show with dark background")}</Menu.Item>
              )}
              {isTrusted && <Menu.Item onClick={() => void preferItem("picturesFrom", sender, false)}>{t("Block images from this sender")}</Menu.Item>}
              <Menu.Divider />
              {!place.get().view && <Menu.Item onClick={() => openInWindow(account, email)}>{t("Open in new window")}</Menu.Item>}
              <Menu.Item onClick={() => forwardAsAttachment(account.id, email.id)}>{t("Forward as attachment")}</Menu.Item>
              <Menu.Item onClick={() => editAsNew(account.id, email.id)}>{t("Edit as new")}</Menu.Item>
              <Menu.Item onClick={() => createTaskFromMessage(account.id, email.id)}>{t("Create task")}</Menu.Item>
              <Menu.Item onClick={() => createEventFromMessage(account.id, email.id)}>{t("Create event")}</Menu.Item>
              <Menu.Divider />
              <Menu.Item onClick={() => print(viewAddress(account.id, email.id, { print: true, whole: true, remote }))}>{t("Print")}</Menu.Item>
              <Menu.Item component="a" href={downloadAddress(account.id, email.blobId, saved, "message/rfc822")} download={saved}>{t("Save as file")}</Menu.Item>
              <Menu.Item onClick={() => ask({ kind: "headers", account, email })}>{t("Headers")}</Menu.Item>
              <Menu.Item onClick={() => ask({ kind: "source", account, email })}>{t("Source")}</Menu.Item>
            </Menu.Dropdown>
          </Menu>
        </div>
      </header>
      {email.keywords.$draft && <Note icon="drafts"><p>{t("This is a draft.")}</p><button type="button" onClick={write("draft")}>{t("Continue writing")}</button></Note>}
      {mayHoldScheduled(folder) && <Optional><ScheduledMark accountId={account.id} emailIds={email.id} isOpen /></Optional>}
      {details && <Warnings trust={details.trust} address={sender} />}
      {details && folder?.role === "junk" && <WhyJunk rating={details.rating} />}
      {details && !remote && !(isTrusted && !isActive) && (
        <Pictures state={details.remotePictures} show={() => setWishes({ ...wishes, remote: true })}
          always={isProven && !isTrusted ? () => void preferItem("picturesFrom", sender, true) : undefined} />
      )}
      {mayUnsubscribe && (details?.oneClickUnsubscribe
        ? <Optional><OneClickUnsubscribe account={account} email={email} url={details.oneClickUnsubscribe} fallback={unsubscribeLinks} /></Optional>
        : unsubscribeLinks)}
      {details?.["header:Disposition-Notification-To:asAddresses"] && isActive && <Optional><ReceiptRequest account={account} email={email} details={details} /></Optional>}
      {details?.invitation && isActive && <Optional fallback={<p role="status">{t("Loading the invitation…")}</p>}><Invitation accountId={account.id} sender={sender} files={details.files} invitation={details.invitation} /></Optional>}
      {details && <PartList accountId={account.id} content={details} preview={email.preview} isActive={isActive} />}
      <Frame key={address} address={address} title={t("Text of the message")} prepare={prepare} onSeen={setSeen} />
      {seen?.isCut && !wishes.whole && (
        <Note><p>{t("This message is long. Only its beginning is shown.")}</p><button type="button" onClick={() => setWishes({ ...wishes, whole: true })}>{t("Show all")}</button></Note>
      )}
    </article>
  );
}
