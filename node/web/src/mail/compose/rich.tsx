// Text with formatting: Squire and its tools.
import { type KeyboardEvent, useEffect, useRef, useState } from "react";
import Squire from "squire-rte";

import { t } from "../../shared/language";
import { cleaned, htmlOf, isPicture, loadSanitiser, restored, sourceOf, textOf } from "./html";

// Squire sets styles as attributes, which the page's policy refuses: see html.ts.
const { setAttribute } = Element.prototype;
HTMLElement.prototype.setAttribute = function (this: HTMLElement, name, value) {
  if (name === "style") this.style.cssText = value;
  else setAttribute.call(this, name, value);
};
const INNER = Object.getOwnPropertyDescriptor(Element.prototype, "innerHTML")!;

/** Widest that a new picture is shown. */
const WIDEST = 600;
const COLOURS = () => [["", t("Default colour")], ["#c92a2a", t("Red")], ["#b35c00", t("Orange")], ["#237032", t("Green")], ["#1864ab", t("Blue")], ["#5c636a", t("Grey")]];

export async function insertPicture(squire: Squire, file: File) {
  const picture = new Image();
  picture.src = await sourceOf(file);
  await picture.decode().catch(() => undefined);
  squire.focus().saveUndoState().insertImage(picture.src, { alt: file.name, width: String(Math.min(picture.naturalWidth, WIDEST) || WIDEST) });
}

async function insert(squire: Squire, data: DataTransfer) {
  const [html, text] = [data.getData("text/html"), data.getData("text/plain")];
  if (html && (await loadSanitiser().then(() => true, () => false))) squire.insertHTML(htmlOf(cleaned(html)), true);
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
}

export function Rich(props: Props) {
  const root = useRef<HTMLDivElement>(null);
  const latest = useRef(props);
  latest.current = props;
  const isDragged = useRef(false);
  const [squire, setSquire] = useState<Squire>();
  const [link, setLink] = useState<string>();
  useEffect(() => {
    const element = root.current!;
    // Ctrl+Z writes back what was there
    Object.defineProperty(element, "innerHTML", { ...INNER, set: (html: string) => element.replaceChildren(restored(html)) });
    const editor = new Squire(element, {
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
  const onLinkKey = (event: KeyboardEvent) => {
    if (event.key !== "Enter" && event.key !== "Escape") return;
    event.preventDefault();
    endLink(event.key === "Enter" ? link?.trim() : undefined);
  };
  return (
    <>
      <div ref={root} className="compose-text" role="textbox" aria-multiline aria-label={props.label} tabIndex={0}
        onClick={(event) => (event.target as Element).closest("a") && event.preventDefault()}
        onKeyDown={(event) => {
          if (event.key !== "k" || !(event.ctrlKey || event.metaKey)) return;
          event.preventDefault();
          askLink();
        }}
        onPasteCapture={(event) => {
          event.preventDefault();
          event.stopPropagation();
          const { files, types } = event.clipboardData;
          // programs for texts and tables bring a picture of what was copied along
          if (files.length > 0 && !types.includes("text/rtf")) props.take([...files]);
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
      {squire && <Tools squire={squire} askLink={askLink} take={props.take} />}
    </>
  );
}

export function choose(take: (files: File[]) => void, accept = "") {
  const input = Object.assign(document.createElement("input"), { type: "file", multiple: true, accept });
  input.onchange = () => take([...input.files!]);
  input.click();
}

export const Lines = ({ d }: { d: string }) => <svg className="line-icon" width={20} height={20} viewBox="0 0 24 24" aria-hidden><path d={d} /></svg>;

/** One stop for Tab; arrows go from tool to tool. */
function Tools({ squire, askLink, take }: { squire: Squire; askLink: () => void; take: Props["take"] }) {
  const [, setPath] = useState("");
  const [stop, setStop] = useState(0);
  useEffect(() => void squire.addEventListener("pathChange", () => setPath(squire.getPath())), [squire]);
  const toggle = (tag: string, on: () => unknown, off: () => unknown) => {
    const isOn = squire.getPath().split(">").some((step) => step.split(/[.#[]/)[0] === tag);
    return [isOn ? off : on, isOn] as const;
  };
  const tools: [label: string, lines: string, run: () => unknown, isOn?: boolean][] = [
    [t("Bold"), "M7 5h6a3.3 3.3 0 0 1 0 6.6H7zM7 11.6h7a3.7 3.7 0 0 1 0 7.4H7z", ...toggle("B", () => squire.bold(), () => squire.removeBold())],
    [t("Italic"), "M10 5h8M6 19h8M14 5l-4 14", ...toggle("I", () => squire.italic(), () => squire.removeItalic())],
    [t("Underline"), "M7 4v7a5 5 0 0 0 10 0V4M5.5 20h13", ...toggle("U", () => squire.underline(), () => squire.removeUnderline())],
    [t("List"), "M9 7h11M9 12h11M9 17h11M4.5 7h.1M4.5 12h.1M4.5 17h.1", ...toggle("UL", () => squire.makeUnorderedList(), () => squire.removeList())],
    [t("Numbered list"), "M11 7h9M11 12h9M11 17h9M4.5 6L6 5v5M4 14.5c2-2 4.5 0 2 2L4 19h3.5", ...toggle("OL", () => squire.makeOrderedList(), () => squire.removeList())],
    [t("Quote"), "M5 5v14M10 8h10M10 12h10M10 16h6", ...toggle("BLOCKQUOTE", () => squire.increaseQuoteLevel(), () => squire.decreaseQuoteLevel())],
    [t("Link"), "M10 8H7a4 4 0 0 0 0 8h3M14 8h3a4 4 0 0 1 0 8h-3M8.5 12h7", askLink],
    [t("Image"), "M4 5h16v14H4zM4 16l5-5 4 4 2.5-2.5L20 17M15.5 9v.1", () => choose((files) => take(files.filter(({ type }) => isPicture(type))), "image/png,image/jpeg,image/gif,image/webp")],
    [t("Remove formatting"), "M7 5h12M13 5l-3.5 14M15 15l5 5M20 15l-5 5", () => squire.removeAllFormatting()],
  ];
  const onKeyDown = (event: KeyboardEvent<HTMLElement>) => {
    const step = { ArrowRight: 1, ArrowLeft: -1 }[event.key];
    if (!step) return;
    event.preventDefault();
    const all = [...event.currentTarget.children] as HTMLElement[];
    const next = (stop + all.length + (document.dir === "rtl" ? -step : step)) % all.length;
    setStop(next);
    all[next].focus();
  };
  return (
    <div className="compose-tools" role="toolbar" aria-label={t("Formatting")} onKeyDown={onKeyDown}>
      {tools.map(([label, lines, run, isOn], at) => (
        <button key={label} type="button" className="shell-tool" aria-label={label} title={label} aria-pressed={isOn} tabIndex={at === stop ? 0 : -1}
          onMouseDown={(event) => event.preventDefault()} onClick={run}><Lines d={lines} /></button>
      ))}
      <select aria-label={t("Colour")} value="-" tabIndex={stop === tools.length ? 0 : -1} onChange={(event) => squire.setTextColor(event.currentTarget.value || null)}>
        <option value="-" hidden>{t("Colour")}</option>
        {COLOURS().map(([value, name]) => <option key={value} value={value}>{name}</option>)}
      </select>
    </div>
  );
}
