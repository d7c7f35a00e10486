// Shows an attached message (message/rfc822) in place.
import { useComputedColorScheme } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { t } from "../../../shared/language";
import type { Address } from "../../compose/open";
import { call, downloadAddress } from "../../jmap/client";
import { Icon } from "../../shell/icon";
import { longTime, nameOf, plain, sizeOf } from "../words";
import { adaptToDarkTheme } from "./dark-theme";
import { type Content, type Details, viewAddress } from "./details";
import { fileName, type ListedFile, SaveLink } from "./files";
import { Frame } from "./frame";
import { Pictures } from "./notes";
import { PartList } from "./part-list";
import { People } from "./people";
import { prepareQuotes } from "./quoted-text";

interface Summary { subject: string | null; from: Address[] | null }

interface Parsed extends Content, Record<"from" | "to" | "cc", Address[] | null> {
  sentAt: string | null;
  preview: string;
  remotePictures: Details["remotePictures"];
}

const PARSED = ["from", "to", "cc", "sentAt", "preview", "remotePictures", "files", "smimeSignature", "header:Content-Type:asText"];
const CACHED = { staleTime: Infinity, networkMode: "always" } as const;

async function parse<T>(accountId: string, blobId: string, properties: string[]): Promise<T> {
  const { parsed } = await call<{ parsed: Record<string, T> | null }>("Email/parse", { accountId, blobIds: [blobId], properties });
  if (!parsed?.[blobId]) throw new Error(t("This file cannot be displayed."));
  return parsed[blobId];
}

function Body({ accountId, blobId }: { accountId: string; blobId: string }): ReactElement {
  const { data: message, error } = useQuery({ queryKey: ["attached-message", accountId, blobId], queryFn: () => parse<Parsed>(accountId, blobId, PARSED), ...CACHED });
  const [remote, setRemote] = useState(false);
  const isDark = useComputedColorScheme("light", { getInitialValueInEffect: false }) === "dark";
  if (!message) return <p role={error ? "alert" : "status"}>{error?.message ?? t("Loading")}</p>;
  const address = viewAddress(accountId, blobId, { remote, whole: true, dark: isDark });
  const prepare = (view: Document) => {
    prepareQuotes(view);
    if (isDark) adaptToDarkTheme(view);
  };
  return (
    <article aria-label={t("Attached message")}>
      <div>
        <People label={t("From|sender")} people={message.from} />
        <People label={t("To|recipient")} people={message.to} />
        <People label={t("Cc")} people={message.cc} />
        {message.sentAt && <time dateTime={message.sentAt}>{longTime(message.sentAt)}</time>}
      </div>
      {!remote && <Pictures state={message.remotePictures} show={() => setRemote(true)} />}
      <PartList accountId={accountId} content={message} preview={message.preview} isActive />
      <Frame key={address} address={address} title={t("Attached message")} prepare={prepare} />
    </article>
  );
}

export function AttachedMessage({ accountId, file, isActive }: { accountId: string; file: ListedFile; isActive: boolean }): ReactElement {
  const [isOpen, setIsOpen] = useState(false);
  const queryFn = () => parse<Summary>(accountId, file.blobId, ["subject", "from"]);
  const { data } = useQuery({ queryKey: ["attached-summary", accountId, file.blobId], queryFn, enabled: isActive, ...CACHED });
  const subject = plain(data?.subject ?? "").trim();
  const name = subject ? `${fileName(subject).slice(0, 100)}.eml` : file.name;
  return (
    <li className="mail-attached" data-open={isOpen || undefined}>
      <button type="button" aria-expanded={isOpen} onClick={() => setIsOpen(!isOpen)}>
        <Icon name="mail" size={24} />
        <span><bdi>{subject || file.name}</bdi><small>{data?.from && <><bdi>{nameOf(data.from[0])}</bdi> · </>}{sizeOf(file.size)}</small></span>
      </button>
      <SaveLink file={{ ...file, name, address: downloadAddress(accountId, file.blobId, name, file.type) }} />
      {isOpen && <Body accountId={accountId} blobId={file.blobId} />}
    </li>
  );
}
