import { t } from "../../../shared/language";
import { downloadAddress } from "../../jmap/client";
import { Icon } from "../../shell/icon";
import { plain, sizeOf } from "../words";
import type { Attached } from "./details";

/** What the node lets a browser show, by the ending of the name: many programs call every file `application/octet-stream`. */
const SHOWN = new Map([
  ["pdf", "application/pdf"], ["png", "image/png"], ["jpg", "image/jpeg"], ["jpeg", "image/jpeg"], ["gif", "image/gif"], ["webp", "image/webp"], ["avif", "image/avif"],
]);

/** A name that is one part of a path. */
export const fileName = (name: string) => plain(name).replace(/[\p{Cc}/\\]/gu, "_").replace(/^\.+$/, "_");

export function Files({ accountId, files }: { accountId: string; files: Attached[] }) {
  return files.length > 0 && (
    <ul className="mail-files" aria-label={t("Attachments")}>
      {files.map((file, at) => {
        const name = fileName(file.name || (file.type === "message/rfc822" ? `${t("Message")}.eml` : t("Attachment")));
        const type = SHOWN.get(name.split(".").at(-1)!.toLowerCase()) ?? file.type;
        const address = downloadAddress(accountId, file.blobId, name, type);
        const isShown = [...SHOWN.values()].includes(type);
        return (
          <li key={at}>
            <a href={address} {...(isShown ? { target: "_blank", rel: "noreferrer" } : { download: name })} title={name}>
              <Icon name={type.startsWith("image/") ? "picture" : "clip"} size={18} /><bdi>{name}</bdi><small>{sizeOf(file.size)}</small>
            </a>
            <a className="shell-tool" href={`${address}&save=1`} download={name} aria-label={t("Save {name}", { name })}><Icon name="save" size={18} /></a>
          </li>
        );
      })}
    </ul>
  );
}
