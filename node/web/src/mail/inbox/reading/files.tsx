import "../../offline/attachment-links";

import { useMutation } from "@tanstack/react-query";
import { lazy, type MouseEvent, type ReactElement, useState } from "react";

import { t } from "../../../shared/language";
import { ask, downloadAddress } from "../../jmap/client";
import { complain } from "../../notices";
import { Icon } from "../../shell/icon";
import { plain, sizeOf } from "../words";
import { AttachedMessage } from "./attached-message";
import type { Attached } from "./details";
import { FileIcon } from "./file-icon";
import { Optional } from "./optional";
import { zip, type ZipEntry } from "./zip";

const Viewer = lazy(() => import("./viewer"));

/** What the node lets a browser show, by the ending of the name: many programs call every file `application/octet-stream`. */
const SHOWN = new Map([
  ["pdf", "application/pdf"], ["png", "image/png"], ["jpg", "image/jpeg"], ["jpeg", "image/jpeg"], ["gif", "image/gif"], ["webp", "image/webp"], ["avif", "image/avif"],
]);
/** The extensions for parts that have no name. */
const EXTENSIONS = new Map([
  ...[...SHOWN].map(([extension, type]) => [type, extension] as const),
  ["text/calendar", "ics"], ["text/html", "html"], ["text/plain", "txt"], ["message/delivery-status", "txt"],
]);
/** A thumbnail downloads and decodes the whole image, so their number and size are limited. */
const MAX_THUMBNAILS = 12;
const MAX_THUMBNAIL_SIZE = 10e6;
/** Each attached message costs a request for its subject. Further ones are listed as files. */
const MAX_ATTACHED_MESSAGES = 25;

export interface ListedFile { blobId: string; name: string; extension: string; type: string; size: number; address: string }

/** A name that is one part of a path. */
export const fileName = (name: string) => plain(name).replace(/[\p{Cc}/\\]/gu, "_").replace(/^\.+$/, "_");

/** A bounce may return only the header of a message, which still tells the user its subject. */
const isMessage = ({ type, name }: Attached): boolean => /^(message\/(rfc822|global|global-headers)|text\/rfc822-headers)$/.test(type) || /\.eml$/i.test(name ?? "");
const isShown = ({ type }: ListedFile): boolean => [...SHOWN.values()].includes(type);
const isImage = (file: ListedFile): boolean => isShown(file) && file.type.startsWith("image/");
const isViewable = (file: ListedFile): boolean => isImage(file) || (isShown(file) && navigator.pdfViewerEnabled);

function listed(accountId: string, file: Attached): ListedFile {
  const name = fileName(file.name || (isMessage(file) ? `${t("Message")}.eml` : [t("Attachment"), EXTENSIONS.get(file.type)].filter(Boolean).join(".")));
  const extension = name.split(".").at(-1)!.toLowerCase();
  const type = SHOWN.get(extension) ?? file.type;
  return { ...file, name, extension, type, address: downloadAddress(accountId, file.blobId, name, type) };
}

async function downloadAll(files: ListedFile[]): Promise<void> {
  const entries: ZipEntry[] = [];
  for (const { name, address } of files) entries.push({ name, bytes: new Uint8Array(await (await ask(address)).arrayBuffer()) });
  const href = URL.createObjectURL(await zip(entries));
  Object.assign(document.createElement("a"), { href, download: `${t("Attachments")}.zip` }).click();
  // The browser may still be reading the archive while it asks where to save it.
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

export function SaveLink({ file: { address, name } }: { file: ListedFile }): ReactElement {
  return <a className="shell-tool" href={`${address}&save=1`} download={name} aria-label={t("Save {name}", { name })}><Icon name="save" size={18} /></a>;
}

function FileItem({ file, hasThumbnail, view }: { file: ListedFile; hasThumbnail: boolean; view: () => void }): ReactElement {
  const [isBroken, setIsBroken] = useState(false);
  const onClick = (event: MouseEvent) => {
    if (!isViewable(file) || event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    view();
  };
  return (
    <li>
      <a href={file.address} {...(isShown(file) ? { target: "_blank", rel: "noreferrer" } : { download: file.name })} title={file.name} onClick={onClick}>
        {hasThumbnail && !isBroken ? <img src={file.address} alt="" loading="lazy" decoding="async" onError={() => setIsBroken(true)} /> : <FileIcon extension={file.extension} />}
        <span><bdi>{file.name}</bdi><small>{sizeOf(file.size)}</small></span>
      </a>
      <SaveLink file={file} />
    </li>
  );
}

/** Thumbnails and attached messages are loaded only if `isActive` is set, which excludes preloaded conversations. */
export function Files({ accountId, files, isActive }: { accountId: string; files: Attached[]; isActive?: boolean }): ReactElement | null {
  const [viewed, setViewed] = useState<number>();
  const download = useMutation({ mutationFn: downloadAll, onError: complain, networkMode: "always" });
  // The browser's Back button can leave the conversation while the viewer is open.
  if (!isActive && viewed !== undefined) setViewed(undefined);
  if (files.length === 0) return null;
  const all = files.map((file) => listed(accountId, file));
  const messages = all.filter((_, index) => isMessage(files[index])).slice(0, MAX_ATTACHED_MESSAGES);
  const viewable = all.filter(isViewable);
  const thumbnails = isActive ? all.filter((file) => isImage(file) && file.size <= MAX_THUMBNAIL_SIZE).slice(0, MAX_THUMBNAILS) : [];
  return (
    <div className="mail-attachments">
      <ul className="mail-files" aria-label={t("Attachments")}>
        {all.map((file) => (messages.includes(file)
          ? <AttachedMessage key={file.blobId} accountId={accountId} file={file} isActive={!!isActive} />
          : <FileItem key={file.blobId} file={file} hasThumbnail={thumbnails.includes(file)} view={() => setViewed(viewable.indexOf(file))} />))}
      </ul>
      {all.length > 1 && (
        <button type="button" className="mail-link" aria-busy={download.isPending} onClick={() => download.isPending || download.mutate(all)}>
          {download.isPending ? t("Downloading…") : t("Download all")}
        </button>
      )}
      {viewed !== undefined && <Optional><Viewer files={viewable} first={viewed} onClose={() => setViewed(undefined)} /></Optional>}
    </div>
  );
}
