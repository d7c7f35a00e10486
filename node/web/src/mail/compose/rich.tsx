// Text with formatting: Squire and its tools.
import { type KeyboardEvent, useEffect, useRef, useState } from "react";
import type Squire from "squire-rte";

import { t } from "../../shared/language";
import { isPicture, loadSanitiser, restored, sourceOf, stripped, textOf } from "./html";
import { MailEditor } from "./mail-editor";
import { Toolbar } from "./toolbar";

// Squire sets styles as attributes, which the page's policy refuses: see html.ts.
const { setAttribute } = Element.prototype;
HTMLElement.prototype.setAttribute = function (this: HTMLElement, name, value) {
  if (name === "style") this.style.cssText = value;
  else setAttribute.call(this, name, value);
};
const INNER = Object.getOwnPropertyDescriptor(Element.prototype, "innerHTML")!;

/** Widest that a new picture is shown. */
const WIDEST = 600;

export async function insertPicture(squire: Squire, file: File, widest = WIDEST) {
  const picture = new Image();
  picture.src = await sourceOf(file);
  await picture.decode().catch(() => undefined);
  squire.focus().saveUndoState().insertImage(picture.src, { alt: file.name, width: String(Math.min(picture.naturalWidth, widest) || widest) });
}

async function insert(squire: Squire, data: DataTransfer) {
  const [html, text] = [data.getData("text/html"), data.getData("text/plain")];
  const [converter] = html ? await Promise.all([import("./import-html"), loadSanitiser()]).catch(() => []) : [];
  if (converter) squire.insertHTML(converter.pastedHtml(html), true);
  else squire.insertPlainText(text, true);
}

interface Props {
  label: string;
  /** Only what it begins with; cleaned. */
  html: string;
  ready: (squire: Squire) => void;
  change: (squire: Squire) => void;
  /** Files that were pasted, or chosen as pictures. */
  take: (files: File[]) => void;
  isLocked?: boolean;
  /** Omits the button that inserts an image. */
  isTextOnly?: boolean;
}

export function Rich(props: Props) {
  const root = useRef<HTMLDivElement>(null);
  const latest = useRef(props);
  latest.current = props;
  const isDragged = useRef(false);
  const [squire, setSquire] = useState<MailEditor>();
  const [link, setLink] = useState<string>();
  useEffect(() => {
    const element = root.current!;
    // Ctrl+Z writes back what was there
    Object.defineProperty(element, "innerHTML", { ...INNER, set: (html: string) => element.replaceChildren(restored(html)) });
    const editor = new MailEditor(element, {
      blockAttributes: { dir: "auto" },
      undo: { documentSizeThreshold: 1_000_000, undoLimit: 30 },
      // what others have written is cleaned before Squire gets it
      sanitizeToDOMFragment: (html) => document.adoptNode(restored(html)),
      toPlainText: textOf,
    });
    editor.setHTML(latest.current.html);
    editor.addEventListener("input", () => latest.current.change(editor));
    latest.current.ready(editor);
    setSquire(editor);
    return () => editor.destroy();
  }, []);
  useEffect(() => void (root.current!.contentEditable = String(!props.isLocked)), [props.isLocked]);
  const askLink = () => setLink(squire?.getSelection().startContainer.parentElement?.closest("a")?.href ?? "");
  const endLink = (address?: string) => {
    setLink(undefined);
    squire?.focus();
    if (address === "") squire?.removeLink();
    else if (address) squire?.makeLink(/^(https?|mailto|tel):/i.test(address) ? address : /^[^/]+@/.test(address) ? `mailto:${address}` : `https://${address}`);
  };
  const chooseImage = () => choose((files) => props.take(files.filter(({ type }) => isPicture(type))), "image/png,image/jpeg,image/gif,image/webp");
  const onLinkKey = (event: KeyboardEvent) => {
    if (event.key !== "Enter" && event.key !== "Escape") return;
    event.preventDefault();
    endLink(event.key === "Enter" ? link?.trim() : undefined);
  };
  return (
    <>
      <div ref={root} className="compose-text" role="textbox" aria-multiline aria-label={props.label} tabIndex={0}
        onClick={(event) => (event.target as Element).closest("a") && event.preventDefault()}
        onClickCapture={({ target }) => target instanceof HTMLImageElement && squire?.selectImage(target)}
        onKeyDownCapture={(event) => squire?.handleTableKey(event) && event.preventDefault()}
        onKeyDown={(event) => {
          if (event.key !== "k" || !(event.ctrlKey || event.metaKey)) return;
          event.preventDefault();
          askLink();
        }}
        onPasteCapture={(event) => {
          event.preventDefault();
          event.stopPropagation();
          const { files } = event.clipboardData;
          // programs for texts and tables bring a picture of what was copied along
          if (files.length > 0 && !restored(stripped(event.clipboardData.getData("text/html"))).textContent?.trim()) props.take([...files]);
          else if (squire && !props.isLocked) void insert(squire, event.clipboardData);
        }}
        onDragStart={() => (isDragged.current = true)} onDragEnd={() => (isDragged.current = false)}
        onDropCapture={(event) => {
          if (isDragged.current || !squire || !event.dataTransfer.types.includes("text/html")) return;
          event.preventDefault();
          void insert(squire.focus(), event.dataTransfer);
        }} />
      {link !== undefined && (
        <div className="compose-bar">
          <input aria-label={t("Link URL")} placeholder="https://" autoFocus dir="ltr" value={link} onChange={(event) => setLink(event.currentTarget.value)} onKeyDown={onLinkKey} />
          <button type="button" className="shell-button" onClick={() => endLink(link.trim())}>{t("Apply")}</button>
          <button type="button" className="shell-button" onClick={() => endLink()}>{t("Cancel")}</button>
        </div>
      )}
      {squire && <Toolbar editor={squire} askLink={askLink} chooseImage={props.isTextOnly ? undefined : chooseImage} />}
    </>
  );
}

export function choose(take: (files: File[]) => void, accept = "") {
  const input = Object.assign(document.createElement("input"), { type: "file", multiple: true, accept });
  input.onchange = () => take([...input.files!]);
  input.click();
}
