// Shows the recipients and reasons of a delivery status notification (RFC 3464).
import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { t } from "../../../shared/language";
import { ask, downloadAddress } from "../../jmap/client";
import { plain } from "../words";
import type { Attached } from "./details";
import { Files } from "./files";
import { Note } from "./notes";

interface RecipientStatus { address: string; action: string; status: string; diagnostic: string }

/** The number of characters that are parsed. A larger report is offered as a file. */
const MAX_SIZE = 100_000;

function parseDeliveryStatus(text: string): RecipientStatus[] {
  return text.replaceAll("\r", "").split(/\n{2,}/).flatMap((block) => {
    const unfolded = block.replace(/\n[ \t]+/g, " ");
    // The optional prefix is the type of the value, such as `rfc822;` or `smtp;`.
    const field = (name: string) => plain(new RegExp(`^${name}: *(?:[\\w-]+;)?(.*)`, "im").exec(unfolded)?.[1] ?? "").trim();
    const address = field("Original-Recipient") || field("Final-Recipient");
    return address ? [{ address, action: field("Action").toLowerCase(), status: field("Status"), diagnostic: field("Diagnostic-Code") }] : [];
  });
}

function outcomeOf({ action, address }: RecipientStatus): string {
  if (action.startsWith("failed")) return t("The message could not be delivered to {address}.", { address });
  if (action.startsWith("delayed")) return t("Delivery to {address} is delayed. The server will retry.", { address });
  if (action.startsWith("delivered")) return t("The message was delivered to {address}.", { address });
  return t("The message to {address} was passed on to another server.", { address });
}

/** Explains the most common enhanced status codes (RFC 3463). */
function reasonOf({ status }: RecipientStatus): string | undefined {
  const code = /^[45]\.(\d+\.\d+)/.exec(status)?.[1] ?? "";
  if (code === "1.1") return t("The address does not exist.");
  if (code === "2.2") return t("The recipient's mailbox is full.");
  if (code === "2.3" || code === "3.4") return t("The message is too large for the recipient.");
  if (["1.2", "4.1", "4.4"].includes(code)) return t("The recipient's mail server could not be reached.");
  return code.startsWith("7.") ? t("A security or spam policy rejected the message.") : undefined;
}

export function Bounce({ accountId, part }: { accountId: string; part: Attached }): ReactNode {
  const load = async () => (part.size > MAX_SIZE ? [] : parseDeliveryStatus(await (await ask(downloadAddress(accountId, part.blobId, "status", "text/plain"))).text()));
  const { data: recipients, isPending } = useQuery({ queryKey: ["delivery-status", accountId, part.blobId], queryFn: load, staleTime: Infinity, networkMode: "always" });
  if (!recipients?.length) return !isPending && <Files accountId={accountId} files={[part]} />;
  return recipients.map((recipient, index) => (
    <Note key={index} icon="mail" isWarning={recipient.action.startsWith("failed")}>
      <div>
        <p><b>{outcomeOf(recipient)}</b> {reasonOf(recipient)}</p>
        <p><bdi>{recipient.diagnostic || recipient.status}</bdi></p>
      </div>
    </Note>
  ));
}
