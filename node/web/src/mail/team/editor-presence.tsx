// Announces a reply while its editor is open, and shows who else is replying.
import { useQuery } from "@tanstack/react-query";
import { type ReactNode, useEffect } from "react";

import type { Writing } from "../compose/writing";
import { accountOf, version } from "../inbox/data/account";
import { describeMark } from "./colleagues";
import { conversationQuery } from "./conversation";
import { setMark, type ThreadAddress } from "./presence";

const RENEWAL_INTERVAL = 30_000;
/** A browser runs the timers of a hidden tab only once a minute. */
const MARK_SECONDS = 90;

/** Keeps the mark until the returned function is called. Sending sets a mark of its own. */
function announce(thread: ThreadAddress, writing: Writing): () => void {
  // A mark that cannot be set or removed expires, and must not disturb the writer.
  const write = (mark: Parameters<typeof setMark>[1]): void => {
    if (!writing.draft.sending) setMark(thread, mark).catch(() => undefined);
  };
  const renew = (): void => write({ state: "writing", seconds: MARK_SECONDS });
  const remove = (): void => write(null);
  renew();
  const timer = setInterval(renew, RENEWAL_INTERVAL);
  addEventListener("pagehide", remove);
  return () => {
    clearInterval(timer);
    removeEventListener("pagehide", remove);
    remove();
  };
}

export default function EditorPresence({ writing }: { writing: Writing }): ReactNode {
  version.use();
  const { accountId, threadId } = writing.draft.repliesTo!;
  const isTeamInbox = !!accountOf(accountId).members;
  const isWriting = isTeamInbox && !writing.draft.sending;
  useEffect(
    () => (isWriting ? announce({ accountId, threadId }, writing) : undefined),
    [isWriting, accountId, threadId, writing],
  );
  const { data } = useQuery({ ...conversationQuery(accountId, threadId), enabled: isTeamInbox });
  const text = data?.replying.map(describeMark).join(" ");
  // The question before sending names the colleague itself.
  return (
    !writing.draft.colleagueWarning &&
    text && (
      <p className="compose-bar" data-wrong role="alert">
        {text}
      </p>
    )
  );
}
