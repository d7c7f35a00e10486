import { Menu, useComputedColorScheme } from "@mantine/core";
import { Component, lazy, type ReactNode, Suspense, useState } from "react";

import { t } from "../../../shared/language";
import { type Address, compose } from "../../compose/open";
import { downloadAddress } from "../../jmap/client";
import { prefer, usePreferences } from "../../preferences";
import { Avatar } from "../../shell/avatar";
import { Tool } from "../../shell/icon";
import { reachable } from "../../shell/state";
import { destroy, file, markRead, toggleStar } from "../actions";
import { ask } from "../asking";
import { type Account, type Email, folderOf } from "../data/account";
import { longTime, nameOf, plain, shortTime, subjectOf } from "../words";
import { useDetails, viewAddress } from "./details";
import { fileName, Files } from "./files";
import { Frame, print, type Seen } from "./frame";
import { Note, Pictures, Warnings, WhyJunk } from "./notes";

const Invitation = lazy(() => import("../../calendar/invitation"));

/** A message is read even if the calendar cannot be loaded. */
class Optional extends Component<{ children: ReactNode }, { hasFailed: boolean }> {
  state = { hasFailed: false };
  static getDerivedStateFromError = () => ({ hasFailed: true });
  render() {
    return this.state.hasFailed ? null : <Suspense>{this.props.children}</Suspense>;
  }
}

/** Recipients beyond these are shown on request. */
const FEW = 6;

function People({ label, people }: { label: string; people: Address[] | null | undefined }) {
  const [showsAll, setShowsAll] = useState(false);
  if (!people?.length) return null;
  return (
    <div className="mail-people">
      {label}{": "}
      {people.slice(0, showsAll ? undefined : FEW).map((one, at) => (
        <span key={at}>{at > 0 && ", "}<bdi>{one.name ? `${plain(one.name)} <${plain(one.email)}>` : plain(one.email)}</bdi></span>
      ))}
      {!showsAll && people.length > FEW && <button type="button" onClick={() => setShowsAll(true)}>{t("and {n} more", { n: people.length - FEW })}</button>}
    </div>
  );
}

/** A message of a conversation that is not being read. */
export function Folded({ email, unfold }: { email: Email; unfold: () => void }) {
  const from = email.from?.[0];
  return (
    <button type="button" className="mail-folded" aria-expanded={false} onClick={unfold}>
      <Avatar name={from?.name ?? ""} address={from?.email ?? ""} />
      <span><bdi>{nameOf(from)}</bdi><bdi>{plain(email.preview)}</bdi></span>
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
  const address = viewAddress(account.id, email.id, { remote, whole: !!wishes.whole, dark: isDark && (wishes.dark ?? 1) });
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
          <div><b><bdi>{nameOf(from)}</bdi></b> {from?.name && <bdi className="mail-address">{`<${plain(from.email)}>`}</bdi>}</div>
          <People label={t("To|recipient")} people={email.to} />
          <People label={t("Cc")} people={email.cc} />
          <People label={t("Bcc")} people={details?.bcc} />
          <People label={t("Sent by")} people={others(details?.sender)} />
          <People label={t("Reply-To")} people={others(details?.replyTo)} />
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
                <Menu.Item onClick={() => void (hasTrash ? file(alone, "trash") : ask({ kind: "destroy", count: 1, run: () => void destroy(alone) }))}>{t("Delete this message")}</Menu.Item>
              )}
              {isDark && (
                <Menu.Item onClick={() => setWishes({ ...wishes, dark: seen?.sheet === "dark" ? 0 : 2 })}>{seen?.sheet === "dark" ? t("Show with light background") : t("Show with dark background")}</Menu.Item>
              )}
              {isTrusted && <Menu.Item onClick={() => void prefer({ picturesFrom: picturesFrom.filter((one) => one !== sender) })}>{t("Block images from this sender")}</Menu.Item>}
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
      {details && <Warnings trust={details.trust} address={sender} />}
      {details && folder?.role === "junk" && <WhyJunk rating={details.rating} />}
      {details && !remote && !(isTrusted && !isActive) && (
        <Pictures state={details.remotePictures} show={() => setWishes({ ...wishes, remote: true })}
          always={isProven && !isTrusted ? () => void prefer({ picturesFrom: [...picturesFrom, sender] }) : undefined} />
      )}
      {details?.invitation && isActive && <Optional><Invitation accountId={account.id} invitation={details.invitation} /></Optional>}
      {details && <Files accountId={account.id} files={details.files} />}
      <Frame key={address} address={address} title={t("Text of the message")} onSeen={setSeen} />
      {seen?.isCut && !wishes.whole && (
        <Note><p>{t("This message is long. Only its beginning is shown.")}</p><button type="button" onClick={() => setWishes({ ...wishes, whole: true })}>{t("Show all")}</button></Note>
      )}
    </article>
  );
}
