// Shows an attached message (message/rfc822) in place. The server's message view accepts only stored messages, so the body is the
// sanitised HTML from `Email/parse`. It is displayed in the same sandboxed frame as any other body.
import { useComputedColorScheme } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { t } from "../../../shared/language";
import type { Address } from "../../compose/open";
import { call, downloadAddress } from "../../jmap/client";
import { Icon } from "../../shell/icon";
import { longTime, nameOf, plain, sizeOf } from "../words";
import { adaptToDarkTheme } from "./dark-theme";
import type { Attached, Content } from "./details";
import { fileName, type ListedFile, SaveLink } from "./files";
import { Frame } from "./frame";
import { Note } from "./notes";
import { PartList } from "./part-list";
import { People } from "./people";

interface Summary { subject: string | null; from: Address[] | null }

interface Parsed extends Content, Record<"from" | "to" | "cc", Address[] | null> {
  sentAt: string | null;
  preview: string;
  quotedHtml: string;
  attachments: (Attached & { cid: string | null })[];
}

const PARSED = ["from", "to", "cc", "sentAt", "preview", "quotedHtml", "attachments", "files", "header:Content-Type:asText"];
const BODY_STYLE = "display: flow-root; margin: 0; padding: 12px; background: #fff; color: #1a1b1e; font: 15px/1.5 system-ui, sans-serif; overflow-wrap: break-word";
const CACHED = { staleTime: Infinity, networkMode: "always" } as const;

async function parse<T>(accountId: string, blobId: string, properties: string[]): Promise<T> {
  const { parsed } = await call<{ parsed: Record<string, T> | null }>("Email/parse", { accountId, blobIds: [blobId], properties });
  if (!parsed?.[blobId]) throw new Error(t("This file cannot be displayed."));
  return parsed[blobId];
}

async function loadMessage(accountId: string, blobId: string): Promise<{ message: Parsed; body: DocumentFragment }> {
  const [message, html] = await Promise.all([parse<Parsed>(accountId, blobId, PARSED), import("../../compose/html")]);
  await html.loadSanitiser();
  return { message, body: html.cleaned(message.quotedHtml) };
}

/** Marks a link for confirmation if its text names another host, as the server does in the message view. */
function secureLink(link: HTMLAnchorElement): void {
  Object.assign(link, { target: "_blank", rel: "noopener noreferrer" });
  const named = /^(?:https?:\/\/)?(?:www\.)?([^\s/?#:@]+\.[^\s/?#:@]+)(?:[/?#:]\S*)?$/.exec(link.textContent.trim().slice(0, 300).toLowerCase())?.[1];
  const host = link.hostname;
  if (host.includes("xn--") || (host && named && !`.${host}`.endsWith(`.${named}`))) link.dataset.realHost = host;
}

function Body({ accountId, blobId }: { accountId: string; blobId: string }): ReactElement {
  const { data, error } = useQuery({ queryKey: ["attached-message", accountId, blobId], queryFn: () => loadMessage(accountId, blobId), ...CACHED });
  const isDark = useComputedColorScheme("light", { getInitialValueInEffect: false }) === "dark";
  if (!data) return <p role={error ? "alert" : "status"}>{error?.message ?? t("Loading")}</p>;
  const { message, body } = data;
  const fill = (view: Document) => {
    view.body.style.cssText = BODY_STYLE;
    view.body.replaceChildren(view.importNode(body, true));
    view.querySelectorAll<HTMLAnchorElement>("a[href]").forEach(secureLink);
    for (const image of view.querySelectorAll("img")) {
      const part = message.attachments.find(({ cid }) => cid && cid === image.dataset.cid);
      if (part) image.src = downloadAddress(accountId, part.blobId, "image", part.type);
      image.style.maxWidth ||= "100%";
    }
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
      {body.querySelector("img[data-src]") && <Note icon="picture"><p>{t("Remote images are blocked.")}</p></Note>}
      <PartList accountId={accountId} content={message} preview={message.preview} isActive />
      <Frame key={String(isDark)} title={t("Attached message")} prepare={fill} />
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
        <span><bdi>{subject || file.name}</bdi><small>{data?.from && <><bdi>{nameOf(data.from[0])}</bdi>, </>}{sizeOf(file.size)}</small></span>
      </button>
      <SaveLink file={{ ...file, name, address: downloadAddress(accountId, file.blobId, name, file.type) }} />
      {isOpen && <Body accountId={accountId} blobId={file.blobId} />}
    </li>
  );
}
