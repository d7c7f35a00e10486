// Asks the user whether to send the read receipt that a message requests (RFC 8098).
import { useMutation, useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { t } from "../../../shared/language";
import { call, type Got, problemOf, type SetError } from "../../jmap/client";
import { complain, notify } from "../../notices";
import { setLabel } from "../actions";
import { type Account, accountOf, type Email, folderOf } from "../data/account";
import { plain } from "../words";
import type { Details } from "./details";
import { Note } from "./notes";

interface Identity { id: string; email: string; isOwn: boolean }

const DISPOSITION = { actionMode: "manual-action", sendingMode: "mdn-sent-manually", type: "displayed" };

/** The user's own account also lists the identities of groups and other mailboxes, for which a receipt must not speak. */
async function loadIdentities(account: Account): Promise<Identity[]> {
  const { list } = await call<Got<Identity>>("Identity/get", { accountId: account.id, properties: ["email", "isOwn"] });
  return list.filter(({ isOwn }) => isOwn || account !== accountOf());
}

async function sendReceipt(account: Account, email: Email, identity: Identity): Promise<void> {
  const { notSent } = await call<{ notSent: Record<string, SetError> | null }>("MDN/send", {
    accountId: account.id, identityId: identity.id, send: { receipt: { forEmailId: email.id, disposition: DISPOSITION } },
    onSuccessUpdateEmail: { "#receipt": { "keywords/$mdnsent": true } },
  });
  if (!notSent) notify({ text: t("Read receipt sent.") });
  else if (notSent.receipt.type !== "mdnAlreadySent") throw problemOf(notSent.receipt);
}

export default function ReceiptRequest({ account, email, details }: { account: Account; email: Email; details: Details }): ReactNode {
  const folder = account.folder(folderOf(email));
  const recipients = details["header:Disposition-Notification-To:asAddresses"] ?? [];
  const isList = !!(details["header:List-Id:asText"] ?? details["header:List-Unsubscribe:asURLs"]);
  const isPending = recipients.length > 0 && !email.keywords.$mdnsent && !email.keywords.$draft && !isList && details.trust.sender !== "failed"
    && folder?.role !== "junk" && folder?.role !== "sent" && !!folder?.myRights.maySetKeywords;
  const { data: identities = [] } = useQuery({ queryKey: ["receipt-identities", account.id], queryFn: () => loadIdentities(account), enabled: isPending });
  // The keyword also records that the user has declined (RFC 3503 §3.1), so that no other client asks again.
  const dismiss = (): void => void setLabel({ account, emails: [email] }, "$mdnsent", true);
  const sending = useMutation({ mutationFn: (identity: Identity) => sendReceipt(account, email, identity), onSuccess: dismiss, onError: complain, networkMode: "always" });
  const identityAmong = (addresses: Email["to"]): Identity | undefined => identities.find((one) => addresses?.some((other) => other.email.toLowerCase() === one.email.toLowerCase()));
  if (!isPending || identities.length === 0 || identityAmong(email.from)) return null;
  const identity = identityAmong(email.to) ?? identityAmong(email.cc) ?? identities[0];
  return (
    <Note icon="read">
      <p>{t("{address} requested a read receipt.", { address: plain(recipients.map((one) => one.email).join(", ")) })}</p>
      <button type="button" disabled={sending.isPending} onClick={() => sending.mutate(identity)}>{t("Send receipt")}</button>
      <button type="button" disabled={sending.isPending} onClick={dismiss}>{t("Ignore")}</button>
    </Note>
  );
}
