// Lets the server send a list's one-click unsubscribe request (RFC 8058) after the user has confirmed it.
import { type ReactNode, useState } from "react";

import { t } from "../../../shared/language";
import { call, isPassing } from "../../jmap/client";
import { notify } from "../../notices";
import { setLabel } from "../actions";
import { ask } from "../asking";
import { type Account, type Email, folderOf } from "../data/account";
import { Note } from "./notes";

/** `fallback` offers the list's own links, and replaces the button if the request fails. */
export default function OneClickUnsubscribe({ account, email, url, fallback }: { account: Account; email: Email; url: string; fallback: ReactNode }): ReactNode {
  const [outcome, setOutcome] = useState<"accepted" | "failed">();
  const run = async (): Promise<void> => {
    try {
      await call("Email/unsubscribe", { accountId: account.id, emailId: email.id });
      setOutcome("accepted");
      if (account.folder(folderOf(email))?.myRights.maySetKeywords) void setLabel({ account, emails: [email] }, "$unsubscribed", true);
    } catch (error) {
      if (isPassing(error)) throw error;
      setOutcome("failed");
      notify({ text: t("The list did not accept the request. Use its link to unsubscribe."), isError: true });
    }
  };
  if (outcome === "failed") return fallback;
  if (outcome === "accepted" || email.keywords.$unsubscribed) return <Note><p>{t("You have unsubscribed from this list.")}</p></Note>;
  return (
    <Note>
      <p>{t("This message is from a mailing list.")}</p>
      <button type="button" onClick={() => ask({ kind: "unsubscribe", host: new URL(url).hostname, run })}>{t("Unsubscribe")}</button>
    </Note>
  );
}
