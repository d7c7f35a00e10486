// One message without the folders and the list, for a window of its own.
import "./window.css";

import { lazy, type ReactElement, Suspense, useEffect, useState } from "react";

import { t } from "../../../shared/language";
import { isPassing, problemOf } from "../../jmap/client";
import { accountsWith, useJmapSession } from "../../jmap/session";
import { Tool } from "../../shell/icon";
import { useKeys } from "../../shell/keys";
import { HoldTyping } from "../../shell/typing";
import { unread } from "../../shell/state";
import { question } from "../asking";
import { commandsOf, keysFor } from "../commands";
import { type Account, accountOf, type Email, folderOf, version } from "../data/account";
import { loadFolders, needHeaders, needName } from "../data/headers";
import { caughtUp } from "../data/queue";
import { useChoice } from "../list/choice";
import { Tools } from "../list/tools";
import { listingAt } from "../listings";
import { mailboxName, markReadPolicy } from "../mailboxes";
import { go, type Place } from "../place";
import { Conversation } from "../reading/conversation";
import { folderName, subjectOf } from "../words";

const Dialogs = lazy(() => import("../dialogs/dialogs"));

interface Lookup {
  /** Missing while the message is being loaded, and when it is gone. */
  email?: Email;
  /** Why the message cannot be displayed. */
  problem?: string;
}

/** Follows a message while it is moved or deleted, here or elsewhere. */
function useMessage(account: Account, emailId: string): Lookup {
  const session = useJmapSession();
  const news = caughtUp.use();
  const [outcome, setOutcome] = useState<{ error?: Error }>();
  useEffect(() => {
    needHeaders(account, [emailId]).then(
      () => setOutcome({}),
      (error: Error) => setOutcome({ error }),
    );
  }, [account, emailId, news]);
  if (session && !accountsWith(session, "mail").includes(account.id)) {
    return { problem: problemOf({ type: "accountNotFound" }).message };
  }
  const email = account.email(emailId);
  const error = outcome?.error;
  if (error && !(email && isPassing(error))) return { problem: error.message };
  if (email && folderOf(email)) return { email };
  if (!email && !outcome) return {};
  return { problem: t("This message has been deleted or moved to another mailbox.") };
}

/** *Move* offers the folders of all mailboxes, which the sidebar would otherwise load. */
function useAllFolders(): void {
  const session = useJmapSession();
  useEffect(() => {
    for (const account of accountsWith(session, "mail").map((id) => accountOf(id))) {
      if (!account.folders) void loadFolders(account);
      void needName(account);
    }
  }, [session]);
}

/** The shell sets its own title whenever the unread count changes. Its effect runs first. */
function useTitle(title: string | undefined): void {
  const count = unread.use();
  useEffect(() => {
    if (!title) return;
    const previous = document.title;
    document.title = title;
    return () => void (document.title = previous);
  }, [title, count]);
}

/** A script can close only a window that a script has opened. */
function LeaveButton({ here }: { here: Place }): ReactElement {
  if (window.opener) return <Tool icon="close" label={t("Close")} onClick={() => window.close()} />;
  const showList = (): void => go({ accountId: here.accountId, folder: here.folder });
  return <Tool icon="back" label={t("Back to the list")} onClick={showList} />;
}

export default function MessageWindow({ here }: { here: Place }): ReactElement {
  version.use();
  const asked = question.use();
  const session = useJmapSession();
  const listing = listingAt(here);
  const { account } = listing;
  const { email, problem } = useMessage(account, here.emailId!);
  useAllFolders();

  useTitle(email && subjectOf(email));

  // The commands of a row do not open the next message, so the window stays and offers Undo.
  const row = { key: here.emailId!, id: here.emailId!, account, emails: email ? [email] : [] };
  const commands = commandsOf(here, listing, useChoice(listing, undefined), undefined, row);
  useKeys(keysFor(commands));

  const folder = email && account.folder(folderOf(email));
  const isMoved = folder && folder.id !== account.folder(here.folder)?.id;
  return (
    <div className="mail mail-window">
      <section className="mail-reading" aria-label={t("Reading")}>
        <div className="mail-bar">
          {email && (
            <Tools commands={commands} isOpen isReadOnOpen={markReadPolicy(account) === 0} />
          )}
          <span className="mail-count" />
          <LeaveButton here={here} />
        </div>
        <h1 className="mail-hint">
          <bdi>{mailboxName(account, session)}</bdi>
          {folder && (
            <>
              {" "}
              › <bdi>{folderName(folder)}</bdi>
            </>
          )}
        </h1>
        <div role="status">
          {isMoved && (
            <p className="mail-banner">
              {t("This message has been moved to {folder}.", { folder: folderName(folder) })}
            </p>
          )}
        </div>
        <div className="mail-stack">
          {problem && (
            <div className="shell-empty" role="alert">
              <p>{problem}</p>
            </div>
          )}
          {!problem && !email && (
            <div className="shell-empty" role="status" aria-label={t("Loading")} />
          )}
          {email && <Conversation account={account} email={email} emails={[email]} isActive />}
        </div>
        <Suspense fallback={<HoldTyping />}>
          {asked && <Dialogs key={asked.kind} question={asked} />}
        </Suspense>
      </section>
    </div>
  );
}
