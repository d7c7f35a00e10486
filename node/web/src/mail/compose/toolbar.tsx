// The formatting toolbar. It is one tab stop, and the arrow keys move between its tools.
import { Menu } from "@mantine/core";
import { type KeyboardEvent, type ReactElement, useEffect, useState } from "react";

import { t } from "../../shared/language";
import { complain } from "../notices";
import type { MailEditor } from "./mail-editor";

export interface Choice { label: string; run: () => unknown; colour?: string; isDisabled?: boolean }

/** A button, or a menu if it has `choices`. `icon` is an SVG path. */
export interface FormatTool { label: string; icon: string; run?: () => unknown; isOn?: boolean; choices?: () => Choice[] }

export const Lines = ({ d }: { d: string }): ReactElement => <svg className="line-icon" width={20} height={20} viewBox="0 0 24 24" aria-hidden><path d={d} /></svg>;

function basicTools(editor: MailEditor, askLink: () => void, chooseImage?: () => void): FormatTool[] {
  const toggle = (tag: string, on: () => unknown, off: () => unknown): Partial<FormatTool> => {
    const isOn = editor.getPath().split(">").some((step) => step.split(/[.#[]/)[0] === tag);
    return { run: isOn ? off : on, isOn };
  };
  const colours = [["", t("Default colour")], ["#c92a2a", t("Red")], ["#b35c00", t("Orange")], ["#237032", t("Green")], ["#1864ab", t("Blue")], ["#5c636a", t("Grey")]];
  return [
    { label: t("Bold"), icon: "M7 5h6a3.3 3.3 0 0 1 0 6.6H7zM7 11.6h7a3.7 3.7 0 0 1 0 7.4H7z", ...toggle("B", () => editor.bold(), () => editor.removeBold()) },
    { label: t("Italic"), icon: "M10 5h8M6 19h8M14 5l-4 14", ...toggle("I", () => editor.italic(), () => editor.removeItalic()) },
    { label: t("Underline"), icon: "M7 4v7a5 5 0 0 0 10 0V4M5.5 20h13", ...toggle("U", () => editor.underline(), () => editor.removeUnderline()) },
    { label: t("Colour"), icon: "M7.5 15L12 4l4.5 11M9 11.5h6M5 19h14v1H5z", choices: () => colours.map(([colour, label]) => ({ label, colour, run: () => editor.setTextColor(colour || null) })) },
    { label: t("List"), icon: "M9 7h11M9 12h11M9 17h11M4.5 7h.1M4.5 12h.1M4.5 17h.1", ...toggle("UL", () => editor.makeUnorderedList(), () => editor.removeList()) },
    { label: t("Numbered list"), icon: "M11 7h9M11 12h9M11 17h9M4.5 6L6 5v5M4 14.5c2-2 4.5 0 2 2L4 19h3.5", ...toggle("OL", () => editor.makeOrderedList(), () => editor.removeList()) },
    { label: t("Quote"), icon: "M5 5v14M10 8h10M10 12h10M10 16h6", ...toggle("BLOCKQUOTE", () => editor.increaseQuoteLevel(), () => editor.decreaseQuoteLevel()) },
    { label: t("Link"), icon: "M10 8H7a4 4 0 0 0 0 8h3M14 8h3a4 4 0 0 1 0 8h-3M8.5 12h7", run: askLink },
    ...(chooseImage ? [{ label: t("Image"), icon: "M4 5h16v14H4zM4 16l5-5 4 4 2.5-2.5L20 17M15.5 9v.1", run: chooseImage }] : []),
    { label: t("Remove formatting"), icon: "M7 5h12M13 5l-3.5 14M15 15l5 5M20 15l-5 5", run: () => editor.removeAllFormatting() },
  ];
}

function ToolButton({ tool: { label, icon, run, isOn, choices }, isTabStop, editor }: { tool: FormatTool; isTabStop: boolean; editor: MailEditor }): ReactElement {
  // The choices depend on the selection, so they are computed when the menu opens.
  const [items, setItems] = useState<Choice[]>([]);
  const button = (
    <button type="button" className="shell-tool" aria-label={label} title={label} aria-pressed={isOn} tabIndex={isTabStop ? 0 : -1}
      onMouseDown={(event) => event.preventDefault()} onClick={run}><Lines d={icon} /></button>
  );
  if (!choices) return button;
  return (
    <Menu position="top-start" shadow="md" returnFocus={false} withInitialFocusPlaceholder={false} onChange={(isOpen) => (isOpen ? setItems(choices()) : editor.focus())}>
      <Menu.Target>{button}</Menu.Target>
      <Menu.Dropdown>
        {items.map((item) => (
          <Menu.Item key={item.label} disabled={item.isDisabled} onClick={() => [editor.focus(), item.run()]}
            leftSection={item.colour !== undefined && <span className="compose-swatch" style={{ background: item.colour }} />}>{item.label}</Menu.Item>
        ))}
      </Menu.Dropdown>
    </Menu>
  );
}

export function Toolbar({ editor, askLink, chooseImage }: { editor: MailEditor; askLink: () => void; chooseImage?: () => void }): ReactElement {
  const [, setPath] = useState("");
  const [stop, setStop] = useState(0);
  const [extra, setExtra] = useState<FormatTool[]>();
  useEffect(() => void editor.addEventListener("pathChange", () => setPath(editor.getPath())), [editor]);
  const toggleExtra = () => (extra ? setExtra(undefined) : import("./extra-tools").then(({ extraTools }) => setExtra(extraTools(editor)), complain));
  const more = { label: t("More formatting"), icon: "M3 18L8 6l5 12M4.7 14h6.6M15.5 11l2.7 3 2.8-3", run: toggleExtra, isOn: !!extra };
  const tools = [...basicTools(editor, askLink, chooseImage), more, ...(extra ?? [])];
  const onKeyDown = (event: KeyboardEvent<HTMLElement>) => {
    const step = { ArrowRight: 1, ArrowLeft: -1 }[event.key];
    const buttons = [...event.currentTarget.children];
    const at = buttons.indexOf(event.target as Element);
    if (!step || at < 0) return;
    event.preventDefault();
    const next = (at + buttons.length + (document.dir === "rtl" ? -step : step)) % buttons.length;
    setStop(next);
    (buttons[next] as HTMLElement).focus();
  };
  return (
    <div className="compose-tools" role="toolbar" aria-label={t("Formatting")} onKeyDown={onKeyDown}>
      {tools.map((tool, at) => <ToolButton key={tool.label} tool={tool} editor={editor} isTabStop={at === Math.min(stop, tools.length - 1)} />)}
    </div>
  );
}
