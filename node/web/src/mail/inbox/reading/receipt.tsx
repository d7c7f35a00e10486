// Shows a received read receipt (RFC 8098) as a sentence.
import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { t } from "../../../shared/language";
import { call } from "../../jmap/client";
import { plain } from "../words";
import type { Attached } from "./details";
import { Files } from "./files";
import { Note } from "./notes";

interface Mdn { finalRecipient: string | null; disposition: { type: string } }

function describe(type: string, address: string): string {
  if (type === "displayed") return t("{address} has opened your message.", { address });
  if (type === "deleted") return t("{address} has deleted your message, possibly without reading it.", { address });
  return t("{address} has received your message, but may not have read it.", { address });
}

/** `part` is the report. It is offered as a file if the server cannot parse it. */
export default function Receipt({ accountId, messageBlobId, part }: { accountId: string; messageBlobId: string; part: Attached }): ReactNode {
  const load = () => call<{ parsed: Record<string, Mdn> | null }>("MDN/parse", { accountId, blobIds: [messageBlobId] });
  const { data, isPending } = useQuery({ queryKey: ["receipt", accountId, messageBlobId], queryFn: load, staleTime: Infinity, networkMode: "always" });
  const mdn = data?.parsed?.[messageBlobId];
  if (!mdn?.finalRecipient) return !isPending && <Files accountId={accountId} files={[part]} />;
  // The address follows its type, such as `rfc822;`.
  return <Note icon="read"><p>{describe(mdn.disposition.type, plain(mdn.finalRecipient.replace(/^[\w-]+ *; */, "")))}</p></Note>;
}
