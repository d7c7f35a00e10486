// The attachments of an event, in its details and in the editor.
import "../offline/attachment-links";

import { Button, FileButton } from "@mantine/core";
import { type ReactElement, useEffect, useRef } from "react";

import { bytes } from "../../shared/format";
import { t } from "../../shared/language";
import { Failure, Linked, type useAction } from "../groupware/parts";
import { type Keyed, newKey } from "../groupware/records";
import { sizeOf } from "../inbox/words";
import { downloadAddress, ownAccount } from "../jmap/client";
import { upload } from "../jmap/upload";
import { Tool } from "../shell/icon";
import type { Link } from "./events";
import { Fact } from "./facts";

type Links = Keyed<Link>;

/** The server's limit, `MAX_ATTACHMENT_BYTES`. */
const MAX_BYTES = 14 * 1024 * 1024;

const fileName = (link: Link): string => link.title || t("Attachment");
const filesOf = (links: Links): [string, Link][] => Object.entries(links).filter(([, link]) => link.blobId).sort(([, a], [, b]) => fileName(a).localeCompare(fileName(b)));

/** Shows the files and the web links of an event. `accountId` is the account of the event, or of the message that carries it. */
export function Attachments({ accountId, links }: { accountId: string; links?: Links | null }): ReactElement | null {
  const files = filesOf(links ?? {});
  const urls = Object.values(links ?? {}).flatMap(({ href }) => (href && /^https?:/i.test(href) ? [href] : []));
  if (files.length + urls.length === 0) return null;
  return (
    <Fact icon="clip">
      {files.map(([key, link]) => (
        <div key={key}>
          <a className="gw-link" dir="auto" download={fileName(link)} href={downloadAddress(accountId, link.blobId!, fileName(link), "application/octet-stream")}>{fileName(link)}</a>
          {" "}<small className="gw-dim">{sizeOf(link.size ?? 0)}</small>
        </div>
      ))}
      {urls.map((href, at) => <Linked key={at} text={href} />)}
    </Fact>
  );
}

interface EditorProps { links: Links; uploading: ReturnType<typeof useAction>; onChange: (update: (links: Links) => Links) => void }

export function AttachmentEditor({ links, uploading, onChange }: EditorProps): ReactElement {
  const files = filesOf(links);
  const reset = useRef<() => void>(null);
  const list = useRef<HTMLUListElement>(null);
  const hasAttached = useRef(false);
  // In a low window, a new file would be hidden behind the buttons of the dialog.
  useEffect(() => void (hasAttached.current && list.current?.scrollIntoView({ block: "nearest" })), [files.length]);
  const attach = async (chosen: File[]): Promise<void> => {
    // Otherwise a file that was removed could not be chosen again.
    reset.current?.();
    let total = files.reduce((sum, [, { size = 0 }]) => sum + size, 0);
    for (const file of chosen) {
      total += file.size;
      if (total > MAX_BYTES) throw new Error(t("{name} is too large. The attachments of an event can total {most}.", { name: file.name, most: bytes(MAX_BYTES) }));
      const { blobId, type, size } = await upload(ownAccount(), file);
      const key = newKey();
      hasAttached.current = true;
      onChange((now) => ({ ...now, [key]: { blobId, title: file.name, contentType: type, size } }));
    }
  };
  return (
    <div>
      <FileButton multiple resetRef={reset} disabled={uploading.busy} inputProps={{ "aria-label": t("Attachments") }} onChange={(chosen) => uploading.run(() => attach(chosen))}>
        {(props) => <Button {...props} size="xs" variant="default" aria-busy={uploading.busy}>{uploading.busy ? t("Uploading files…") : t("Attach files")}</Button>}
      </FileButton>
      <Failure error={uploading.error} />
      <ul ref={list} className="gw-list cal-files">
        {files.map(([key, link]) => (
          <li key={key} className="cal-guest">
            <span><bdi>{fileName(link)}</bdi> <small className="gw-dim">{sizeOf(link.size ?? 0)}</small></span>
            <Tool icon="close" label={t("Remove {name}", { name: fileName(link) })} onClick={() => onChange((now) => Object.fromEntries(Object.entries(now).filter(([other]) => other !== key)))} />
          </li>
        ))}
      </ul>
    </div>
  );
}
