// The tools behind "More formatting". They write inline styles, which every mail client displays.
import { t } from "../../shared/language";
import type { MailEditor } from "./mail-editor";
import { tableChoices } from "./tables";
import type { Choice, FormatTool } from "./toolbar";

const FONTS = ["Arial", "Calibri", "Verdana", "Georgia, serif", "Times New Roman, serif", "Courier New, monospace"];
const POINT_SIZES = [8, 10, 11, 12, 14, 18, 24];
const INDENT_PIXELS = 40;

function indent(editor: MailEditor, direction: 1 | -1): void {
  if (editor.hasFormat("LI")) return void (direction > 0 ? editor.increaseListLevel() : editor.decreaseListLevel());
  editor.focus().forEachBlock((block) => {
    // Outlook does not support logical properties such as margin-inline-start.
    const computed = getComputedStyle(block);
    const side = computed.direction === "rtl" ? "marginRight" : "marginLeft";
    block.style[side] = `${Math.max(0, parseFloat(computed[side]) + direction * INDENT_PIXELS)}px`;
  }, true);
}

/** Returns the selected images, or else those in the paragraph that has the cursor. */
function imagesAtCursor(editor: MailEditor): HTMLImageElement[] {
  const range = editor.getSelection();
  const images: HTMLImageElement[] = [];
  editor.forEachBlock((block) => void images.push(...block.querySelectorAll("img")), false);
  return images.filter((image) => range.collapsed || range.intersectsNode(image));
}

function imageSizeChoices(editor: MailEditor): Choice[] {
  const images = imagesAtCursor(editor);
  const resize = (width: number): void => {
    editor.saveUndoState();
    for (const image of images) {
      image.width = width || image.naturalWidth || image.width;
      image.removeAttribute("height");
      Object.assign(image.style, { width: "", height: "" });
    }
    // Typing would replace an image that stays selected.
    const cursor = editor.getSelection();
    cursor.collapse();
    editor.setSelection(cursor);
  };
  const sizes: [string, number][] = [[t("Small"), 160], [t("Medium|image size"), 320], [t("Large"), 600], [t("Original size"), 0]];
  return sizes.map(([label, width]) => ({ label, run: () => resize(width), isDisabled: images.length === 0 }));
}

export function extraTools(editor: MailEditor): FormatTool[] {
  const fonts = [[t("Default font"), ""], ...FONTS.map((font) => [font.split(",")[0], font])];
  const sizes = [[t("Default size"), ""], ...POINT_SIZES.map((size) => [String(size), `${size}pt`])];
  const highlights = [[t("No highlight"), ""], [t("Yellow"), "#fff176"], [t("Green"), "#b9f6ca"], [t("Blue"), "#b3e5fc"], [t("Pink"), "#f8bbd0"]];
  const alignments = [[t("Align left"), "left"], [t("Centre"), "center"], [t("Align right"), "right"], [t("Justify"), "justify"]];
  const choices = (pairs: string[][], apply: (value: string) => unknown, hasSwatch = false) => (): Choice[] =>
    pairs.map(([label, value]) => ({ label, run: () => apply(value), colour: hasSwatch ? value : undefined }));
  return [
    { label: t("Font"), icon: "M6 5h12v3M9 5v14M6 19h6M9 12h6M15 10v4", choices: choices(fonts, (font) => editor.setFontFace(font || null)) },
    { label: t("Font size"), icon: "M9 5h12M15 5v14M3 11h8M7 11v8", choices: choices(sizes, (size) => editor.setFontSize(size || null)) },
    { label: t("Highlight"), icon: "M8 12l8-8 4 4-8 8zM8 12l-3 5h5l2-1M4 20.5h16", choices: choices(highlights, (colour) => editor.setHighlightColor(colour || null), true) },
    { label: t("Alignment"), icon: "M4 6h16M7 10h10M4 14h16M7 18h10", choices: choices(alignments, (side) => editor.setTextAlignment(side)) },
    { label: t("Decrease indent"), icon: "M4 5h16M12 10h8M12 14h8M4 19h16M7.5 9l-3 3 3 3", run: () => indent(editor, -1) },
    { label: t("Increase indent"), icon: "M4 5h16M12 10h8M12 14h8M4 19h16M4.5 9l3 3-3 3", run: () => indent(editor, 1) },
    { label: t("Table"), icon: "M4 5h16v14H4zM4 10h16M4 14.5h16M10 5v14", choices: () => tableChoices(editor) },
    { label: t("Image size"), icon: "M4 12h8v8H4zM4 8V4h16v16h-4M13 11l4-4M13.5 7H17v3.5", choices: () => imageSizeChoices(editor) },
  ];
}
