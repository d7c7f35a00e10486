import "../../more-styles";

import { Modal } from "@mantine/core";
import { useWindowEvent } from "@mantine/hooks";
import { type ReactElement, useEffect, useState } from "react";

import { t } from "../../../shared/language";
import { isUnavailable, storeAttachment } from "../../offline/attachments";
import { useFocusBack } from "../../shell/focus";
import { Icon, Tool } from "../../shell/icon";
import type { ListedFile } from "./files";

interface Props { files: ListedFile[]; first: number; onClose: () => void }

function Preview({ file: { name, type, address } }: { file: ListedFile }): ReactElement {
  const [hasFailed, setHasFailed] = useState(false);
  const [isMissing, setIsMissing] = useState(false);
  useEffect(() => {
    storeAttachment(address);
    void isUnavailable(address).then(setIsMissing);
  }, [address]);
  if (isMissing) return <p role="alert">{t("You are offline, and this is not stored in your browser.")} {t("Try again when you are online.")}</p>;
  if (hasFailed) return <p role="alert">{t("This file cannot be displayed.")}</p>;
  // Browsers do not display a PDF in a sandbox. The server sends the file inline only if it really is a PDF, and forbids scripts.
  return type === "application/pdf" ? <iframe src={address} title={name} /> : <img src={address} alt={name} onError={() => setHasFailed(true)} />;
}

/** Shows the images and PDF documents of a message one at a time. */
export default function Viewer({ files, first, onClose }: Props): ReactElement {
  const [index, setIndex] = useState(first);
  const file = files[index];
  const step = (by: number) => setIndex((index + by + files.length) % files.length);
  useFocusBack();
  useWindowEvent("keydown", ({ key, altKey, metaKey }) => {
    if (!altKey && !metaKey && (key === "ArrowLeft" || key === "ArrowRight")) step(key === "ArrowLeft" ? -1 : 1);
  });
  return (
    <Modal opened fullScreen onClose={onClose} returnFocus={false} title={<bdi>{file.name}</bdi>} closeButtonProps={{ "aria-label": t("Close"), size: "lg" }}
      classNames={{ content: "mail-viewer", title: "mail-viewer-title", body: "mail-viewer-body" }}>
      <div className="mail-viewer-file"><Preview key={file.address} file={file} /></div>
      <div className="mail-viewer-tools">
        {files.length > 1 && (
          <>
            <Tool icon="previous" data-repeats label={t("Previous attachment")} onClick={() => step(-1)} />
            <span role="status">{t("{position} of {count}", { position: index + 1, count: files.length })}</span>
            <Tool icon="next" data-repeats label={t("Next attachment")} onClick={() => step(1)} />
          </>
        )}
        <a className="shell-button" href={file.address} target="_blank" rel="noreferrer">{t("Open in new tab")}</a>
        <a className="shell-button" href={`${file.address}&save=1`} download={file.name}><Icon name="save" size={18} />{t("Download")}</a>
      </div>
    </Modal>
  );
}
