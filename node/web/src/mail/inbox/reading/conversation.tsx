import "./reading.css";

import { useWindowEvent } from "@mantine/hooks";
import { Fragment, lazy, memo, useEffect, useLayoutEffect, useRef, useState } from "react";

import { plural, t } from "../../../shared/language";
import { InlineReply } from "../../compose/inline-reply";
import { compose } from "../../compose/open";
import { Icon } from "../../shell/icon";
import { useKeys } from "../../shell/keys";
import { type Account, type Email, isUnread } from "../data/account";
import { subjectOf } from "../words";
import { viewAddress } from "./details";
import { print } from "./frame";
import { Folded, Message } from "./message";
import { Optional } from "./optional";
import { replyTarget } from "./reply-target";
import { isLogEntry } from "../team-views";
import { useMarkRead } from "./use-mark-read";

const TeamBar = lazy(() => import("../../team/bar").then(({ TeamBar }) => ({ default: TeamBar })));
const Notes = lazy(() => import("../../team/bar").then(({ Notes }) => ({ default: Notes })));

/** Each message that is unfolded is a frame. Of more unread ones than these the rest stays folded, and unread. */
const MOST = 10;

type ReplyKind = "reply" | "all" | "forward";

interface Props {
  account: Account;
  /** The one that it was opened by. */
  email: Email;
  emails: Email[];
  isActive: boolean;
}

/** Those out of sight cost nothing when a key is pressed. */
const rests = (a: Props, b: Props) =>
  !a.isActive && !b.isActive && a.email.id === b.email.id && a.emails.map(({ id }) => id).join() === b.emails.map(({ id }) => id).join();

export const Conversation = memo(function Conversation({ account, email, emails, isActive }: Props) {
  const element = useRef<HTMLDivElement>(null);
  const heading = useRef<HTMLHeadingElement>(null);
  // a message keeps how it was first shown, also when it has been read by that
  const [unfolded, setUnfolded] = useState<Record<string, boolean>>({});
  const unread = emails.filter(isUnread).slice(0, MOST);
  const isUnfolded = (one: Email) => emails.length === 1 || (unfolded[one.id] ?? (one.id === email.id || unread.includes(one)));
  const [lastExpanded, setLastExpanded] = useState<string>();
  const unfold = (one: Email, is: boolean) => {
    setUnfolded({ ...unfolded, [one.id]: is });
    if (is) setLastExpanded(one.id);
  };
  const unfoldAll = () => {
    setUnfolded(Object.fromEntries(emails.map(({ id }) => [id, true])));
    setLastExpanded(undefined);
  };

  const isTeam = isActive && !!account.members && emails.some((one) => !one.keywords.$draft && !isLogEntry(account, one));
  const markRead = useMarkRead(account, isActive);
  const noted = useRef(new Set<string>());
  const toNote = isActive ? emails.filter((one) => isUnfolded(one) && !noted.current.has(one.id)) : [];
  useEffect(() => {
    if (!isActive) return noted.current.clear();
    if (toNote.length === 0) return;
    // after it is drawn: the reader does not wait for this
    const timer = setTimeout(() => {
      toNote.forEach(({ id }) => noted.current.add(id));
      setUnfolded((before) => ({ ...Object.fromEntries(emails.map((one) => [one.id, isUnfolded(one)])), ...before }));
      markRead(toNote.filter(isUnread));
    }, 30);
    return () => clearTimeout(timer);
  }, [isActive, toNote.map(({ id }) => id).join()]);

  useLayoutEffect(() => {
    if (!isActive) return;
    if (!document.activeElement?.closest('[role="dialog"], [role="search"]')) heading.current!.focus({ preventScroll: true });
    const first = element.current!.querySelector<HTMLElement>(".mail-message");
    if (first && emails.length > 1) element.current!.scrollTop = first.offsetTop > element.current!.clientHeight / 2 ? first.offsetTop - 120 : 0;
  }, [isActive]);

  // A collapsed message is never answered or forwarded: the user cannot see its recipients or its text.
  const expanded = emails.filter((one) => isUnfolded(one) && !one.keywords.$draft);
  const current = expanded.find(({ id }) => id === lastExpanded) ?? expanded.at(-1);
  useLayoutEffect(() => {
    if (!isActive || !current) return;
    replyTarget.set({ accountId: account.id, emailId: current.id });
    return () => replyTarget.set(undefined);
  }, [isActive, account.id, current?.id]);
  const write = (kind: ReplyKind, one: Email | undefined) => one && compose({ kind, accountId: account.id, emailId: one.id });
  const shortcut = (kind: ReplyKind) => () => {
    const focused = document.activeElement?.closest<HTMLElement>(".mail-message")?.dataset.email;
    write(kind, expanded.find(({ id }) => id === focused) ?? current);
  };
  useKeys(isActive ? { r: shortcut("reply"), a: shortcut("all"), f: shortcut("forward") } : {});

  const printAll = () => {
    // The user allows remote images for one message at a time, so a conversation is printed without them.
    const remote = emails.length === 1 && !!element.current!.querySelector('.mail-frame iframe[src*="&remote=1"]');
    print(viewAddress(account.id, email.id, { print: true, thread: emails.length > 1, remote }));
  };
  useWindowEvent("keydown", (event) => {
    const isPrintKey = (event.ctrlKey || event.metaKey) && !event.shiftKey && !event.altKey && event.key?.toLowerCase() === "p";
    if (!isActive || !isPrintKey || document.querySelector('[aria-modal="true"]')) return;
    event.preventDefault();
    printAll();
  });
  return (
    <div className="mail-conversation" ref={element} data-active={isActive || undefined} inert={!isActive}>
      <div className="mail-subject">
        <h2 ref={heading} tabIndex={-1}><bdi>{subjectOf(emails[0] ?? email)}</bdi></h2>
        {emails.length > 1 && (
          <>
            <span>{plural(emails.length, "{n} message", "{n} messages")}</span>
            {!emails.every(isUnfolded) && <button type="button" onClick={unfoldAll}>{t("Expand all")}</button>}
            <button type="button" onClick={printAll}>{t("Print all")}</button>
          </>
        )}
      </div>
      {isTeam && <Optional><TeamBar account={account} email={email} /></Optional>}
      {emails.map((one) => (
        <Fragment key={one.id}>
          {isUnfolded(one)
            ? <Message account={account} email={one} isActive={isActive} fold={emails.length > 1 ? () => unfold(one, false) : undefined} />
            : <Folded accountId={account.id} email={one} unfold={() => { unfold(one, true); heading.current!.focus({ preventScroll: true }); }} />}
          {one === current && (
            <div className="mail-answers">
              <button type="button" className="shell-button" onClick={() => write("reply", one)}><Icon name="reply" size={18} />{t("Reply")}</button>
              <button type="button" className="shell-button" onClick={() => write("all", one)}><Icon name="all" size={18} />{t("Reply all")}</button>
              <button type="button" className="shell-button" onClick={() => write("forward", one)}><Icon name="forward" size={18} />{t("Forward")}</button>
            </div>
          )}
        </Fragment>
      ))}
      {isTeam && <Optional><Notes account={account} email={email} /></Optional>}
      {isActive && <InlineReply accountId={account.id} emailIds={emails.map(({ id }) => id)} />}
    </div>
  );
}, rests);
