import { useQuery } from "@tanstack/react-query";
import { useEffect, useRef, useState } from "react";

import { t } from "../../../shared/language";
import { problemOf } from "../../jmap/client";
import { usePreferences } from "../../preferences";
import { Icon, Tool } from "../../shell/icon";
import type { Commands } from "../commands";
import { type Email, folderOf } from "../data/account";
import { needHeaders } from "../data/headers";
import type { Listing } from "../data/listing";
import { caughtUp } from "../data/queue";
import type { Choice } from "../list/choice";
import { Tools } from "../list/tools";
import { markReadPolicy } from "../mailboxes";
import type { Place } from "../place";
import { shownOf } from "./shown";

/** The neighbours are made ready when the keys have rested so long. */
const REST = 80;

/** The conversation view is not part of the first screen. It is loaded as soon as the list is displayed, without the delay that Suspense adds. */
const VIEW = { queryKey: ["conversation-view"], queryFn: () => import("./conversation"), staleTime: Infinity, gcTime: Infinity, networkMode: "always" } as const;

interface Props { listing: Listing; here: Place; opened: Email | undefined; choice: Choice; commands: Commands }

/** The open conversation, and out of sight those that a key may open next, with their frames loaded. */
export function Reading({ listing, here, opened, choice, commands }: Props) {
  const [part, emailId] = listing.locate(here.emailId ?? "");
  const { account } = part;
  const { conversations } = usePreferences();
  const view = useQuery({ ...VIEW, enabled: !!listing.window || !!here.emailId });
  const Conversation = view.data?.Conversation;
  const [failure, setFailure] = useState<{ id: string; error: Error }>();
  const news = caughtUp.use();
  useEffect(() => {
    const id = here.emailId;
    if (!id) return;
    needHeaders(account, [emailId]).then(() => problemOf({ type: "notFound" }), (error: Error) => error).then((error) => account.email(emailId) || setFailure({ id, error }));
  }, [account, here.emailId, news]);

  const near = (here.emailId ? [0, 1, -1, 2] : [0, 1]).map((by) => listing.at(choice.index + by)).flatMap((row) => (row?.account === account && row.email?.id) || []).join();
  const [ready, setReady] = useState({ account, near: "" });
  useEffect(() => {
    const timer = setTimeout(() => setReady({ account, near }), listing.source.folder ? REST : 5 * REST);
    return () => clearTimeout(timer);
  }, [account, near]);

  const keyOf = (email: Email) => `${account.id} ${listing.keyOf(email)}`;
  const wanted = new Map((ready.account === account ? ready.near.split(",") : []).flatMap((id) => account.email(id) ?? []).map((email) => [keyOf(email), email]));
  // when the message that opened it is deleted, the rest of the conversation stays
  const shown = opened && ((part.source.holds(folderOf(opened) ?? "") ? undefined : part.rowOf(opened.id)?.email) ?? opened);
  if (shown) wanted.set(keyOf(shown), shown);
  // a frame that is moved within the document is loaded again: the order stays
  const order = useRef<string[]>([]);
  order.current = [...new Set([...order.current, ...wanted.keys()])].filter((key) => wanted.has(key) && folderOf(wanted.get(key)!));

  const isGone = shown && !folderOf(shown);
  const error = isGone ? problemOf({ type: "notFound" }) : !shown && failure?.id === here.emailId ? failure?.error : undefined;
  return (
    <section className="mail-reading" aria-label={t("Reading")}>
      {here.emailId && (
        <div className="mail-bar">
          <Tool icon="back" label={t("Back to the list")} keys="u" onClick={commands.close} />
          {choice.count === 0 && <Tools commands={commands} isOpen isReadOnOpen={markReadPolicy(account) === 0} />}
          <span className="mail-count" />
          <Tool icon="up" data-repeats label={t("Previous conversation")} keys="k" disabled={choice.index === 0} onClick={() => commands.step(choice.index - 1)} />
          <Tool icon="down" data-repeats label={t("Next conversation")} keys="j" disabled={choice.index >= listing.total - 1} onClick={() => commands.step(choice.index + 1)} />
        </div>
      )}
      <div className="mail-stack">
        {!here.emailId && <div className="shell-empty"><Icon name="read" size={64} /><p>{t("Select a message.")}</p></div>}
        {error && <div className="shell-empty" role="alert"><p>{error.message}</p></div>}
        {shown && view.error && (
          <div className="shell-empty" role="alert">
            <p>{t("This page cannot be shown.")}</p>
            <button type="button" className="shell-button" onClick={() => location.reload()}>{t("Reload")}</button>
          </div>
        )}
        {Conversation && order.current.map((key) => {
          const email = wanted.get(key)!;
          return <Conversation key={key} account={account} email={email} emails={conversations ? shownOf(account, email) : [email]} isActive={email === shown} />;
        })}
      </div>
    </section>
  );
}
