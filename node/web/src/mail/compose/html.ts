// HTML for the editor, from it, and as text.
//
// The page's policy refuses `style` attributes in whatever is parsed, and allows styles that a script sets. So they are parsed under
// another name and set afterwards: they are shown and sent, and the policy stays as strict as it is.
import type { DOMPurify } from "dompurify";

import { linkText } from "./link-text";

const ALLOWED_TAGS = ("a abbr address b big blockquote br caption center cite code col colgroup dd del div dl dt em font h1 h2 h3 h4 h5 h6 hr i img ins kbd li mark ol p pre q s " +
  "small span strike strong sub sup table tbody td tfoot th thead tr tt u ul").split(" ");
const ALLOWED_ATTR = ("align alt bgcolor border cellpadding cellspacing color colspan dir face height href lang rowspan size span src start title type valign width " +
  "data-cid data-src data-style data-signature data-quoted").split(" ");
/** What asks other servers, leaves its place, or means something in our page only. */
const NOT_KEPT = /^(position|z-index|transform|translate|scale|rotate|cursor|animation|transition|--)/;
const NOT_A_VALUE = /url\(|image-set\(|image\(|var\(|\\/i;
const PICTURE = /^data:(image\/(?:png|jpeg|gif|webp|avif));base64,/;
const BLOCKS = /^(ADDRESS|BLOCKQUOTE|CAPTION|CENTER|D[DLT]|DIV|H[1-6R]|LI|[OU]L|P|PRE|TABLE|TR)$/;

export const isPicture = (type: string) => PICTURE.test(`data:${type};base64,`);
export const escaped = (text: string) => text.replace(/[&<>"]/g, (sign) => `&#${sign.charCodeAt(0)};`);

/** Only ever before the sanitiser: it also cuts within attributes, which makes markup of what was text. */
export const stripped = (html: string) => html.replace(/<style\b[^]*?(<\/style\s*>|$)|<(link|base|meta)\b[^<>]*>/gi, "");

/** No protection: that is for the sanitiser. It only keeps the parser from meeting what the policy would report. */
export function disarmed(html: string): string {
  return html.replace(/<[a-z](?:"[^"]*"|'[^']*'|[^<>"'])*>/gi, (tag) => tag.replace(/"[^"]*"|'[^']*'|(?<=[\s"'/])(?:style|on[a-z]+)(?=\s*=)/gi, (word) => (/^["']/.test(word) ? word : `data-${word}`)));
}

function setStyles(fragment: DocumentFragment) {
  for (const element of fragment.querySelectorAll<HTMLElement>("[data-style]")) {
    const { style } = element;
    style.cssText = element.dataset.style!;
    delete element.dataset.style;
    for (const name of [...style]) {
      if (NOT_KEPT.test(name) || NOT_A_VALUE.test(style.getPropertyValue(name))) style.removeProperty(name);
    }
    // the parts of a shorthand with a variable tell no value
    if (!style.cssText || NOT_A_VALUE.test(style.cssText)) element.removeAttribute("style");
  }
}

let purify: DOMPurify | undefined;

/** Before [cleaned]. A message that is only typed does without it. */
export const loadSanitiser = async () => void (purify ??= (await import("dompurify")).default);

/** Harmless, in a document that loads nothing. Pictures of other servers are not shown, and keep their address in `data-src`. */
export function cleaned(html: string): DocumentFragment {
  const options = { ALLOWED_TAGS, ALLOWED_ATTR, ADD_URI_SAFE_ATTR: ["data-style", "data-cid"], ALLOW_DATA_ATTR: false, ALLOW_ARIA_ATTR: false };
  const fragment = purify!.sanitize(disarmed(stripped(html)), { ...options, RETURN_DOM_FRAGMENT: true }) ?? new DocumentFragment();
  setStyles(fragment);
  for (const picture of fragment.querySelectorAll("img")) {
    const source = picture.getAttribute("src") ?? "";
    if (/^cid:/i.test(source)) picture.dataset.cid = source.slice(4);
    if (/^https?:/i.test(source)) picture.dataset.src = source;
    if (!/^https?:/i.test(picture.dataset.src ?? "")) delete picture.dataset.src;
    if (!PICTURE.test(source)) picture.removeAttribute("src");
    if (!picture.src && !picture.dataset.cid && !picture.dataset.src) picture.remove();
    picture.alt ||= "";
  }
  for (const link of fragment.querySelectorAll("a")) {
    if (!/^(https?:|mailto:|tel:)/i.test(link.getAttribute("href") ?? "")) link.removeAttribute("href");
  }
  return fragment;
}

/** What the editor itself has written, with its marks for the selection. In a document that loads and runs nothing. */
export function restored(html: string): DocumentFragment {
  const template = document.createElement("template");
  template.innerHTML = disarmed(html);
  template.content.querySelectorAll("style, link, base, meta").forEach((element) => element.remove());
  for (const element of template.content.querySelectorAll<HTMLElement>("[data-style]")) {
    element.style.cssText = element.dataset.style!;
    delete element.dataset.style;
  }
  return template.content;
}

export function htmlOf(fragment: DocumentFragment): string {
  const holder = fragment.ownerDocument.createElement("div");
  holder.append(fragment);
  return holder.innerHTML;
}

/** The bytes of a picture that stands in the text itself. */
export function bytesOf(source: string): Blob | undefined {
  const [head, type] = PICTURE.exec(source) ?? [];
  try {
    return head ? new Blob([Uint8Array.from(atob(source.slice(head.length)), (sign) => sign.charCodeAt(0))], { type }) : undefined;
  } catch {
    return undefined;
  }
}

/** The policy shows no `blob:` addresses. */
export const sourceOf = (picture: Blob) => new Promise<string>((resolve) => {
  const reader = new FileReader();
  reader.onloadend = () => resolve(String(reader.result ?? ""));
  reader.readAsDataURL(picture);
});

/** As other programs need it. */
export function outgoing(html: string): string {
  const fragment = restored(html);
  fragment.querySelectorAll("[class], [tabindex]").forEach((element) => ["class", "tabindex"].forEach((name) => element.removeAttribute(name)));
  for (const picture of fragment.querySelectorAll("img")) {
    const { cid, src } = picture.dataset;
    if (cid || src) picture.setAttribute("src", cid ? `cid:${cid}` : src!);
    delete picture.dataset.cid;
    delete picture.dataset.src;
    // Dragging a handle sets the style, but Outlook reads only the attributes.
    if (picture.style.width.endsWith("px") && picture.style.height === "auto") {
      picture.width = parseFloat(picture.style.width);
      picture.removeAttribute("height");
    }
  }
  for (const quote of fragment.querySelectorAll<HTMLElement>("blockquote:not([style])")) {
    quote.style.cssText = "margin: 0 0 0 4px; padding-left: 12px; border-left: 2px solid #c4c9cf";
  }
  for (const block of fragment.querySelectorAll<HTMLElement>("ul, ol, :not(td, th) > div")) block.dir ||= "auto";
  for (const block of fragment.children) (block as HTMLElement).dir ||= "auto";
  return htmlOf(fragment);
}

/** Lines of text as paragraphs of the editor. */
export function linesOf(text: string): string {
  return text.split("\n").map((line) => `<div dir="auto">${escaped(line).replace(/^ | (?= )/g, "&nbsp;") || "<br>"}</div>`).join("");
}

export const quotedText = (text: string) => text.replace(/^(?=(>?))/gm, (_, deeper: string) => (deeper ? ">" : "> "));

function textIn(parent: Node, isVerbatim: boolean): string {
  let text = "";
  const endLine = () => (text += text && !text.endsWith("\n") ? "\n" : "");
  for (const node of parent.childNodes) {
    if (!(node instanceof HTMLElement)) {
      const words = node.textContent ?? "";
      const folded = words.replace(/[ \t\r\n]+/g, " ");
      text += isVerbatim ? words : !text || text.endsWith("\n") ? folded.replace(/^ /, "") : folded;
      continue;
    }
    const name = node.tagName;
    let inner = textIn(node, isVerbatim || name === "PRE" || node.style.whiteSpace.startsWith("pre"));
    if (name === "BR") inner = "\n";
    if (name === "HR") inner = "----";
    if (name === "IMG") inner = node.getAttribute("alt") ? `[${node.getAttribute("alt")}]` : "";
    if (name === "BLOCKQUOTE") inner = quotedText(inner.trimEnd());
    if (name === "LI") inner = (parent.nodeName === "OL" ? `${[...node.parentElement!.children].indexOf(node) + (parent as HTMLOListElement).start}. ` : "- ") + inner.trimEnd().replaceAll("\n", "\n  ");
    if (/^T[DH]$/.test(name) && inner && !inner.endsWith("\n")) inner += " ";
    const target = name === "A" && node.getAttribute("href");
    if (target) inner = linkText(inner, target);
    if (BLOCKS.test(name)) endLine();
    text += inner;
    if (BLOCKS.test(name)) endLine();
    if (/^(P|H\d)$/.test(name) && inner.trim()) text += "\n";
  }
  return text;
}

/** `own`: without what is quoted, forwarded or the signature. */
export function textOf(html: string, own = false): string {
  const fragment = restored(html);
  if (own) fragment.querySelectorAll("blockquote, [data-quoted], [data-signature]").forEach((element) => element.remove());
  return textIn(fragment, false).replaceAll("\u00a0", " ").replaceAll("\u200b", "").replace(/\n$/, "");
}
