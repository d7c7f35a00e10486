// Prepares HTML from the clipboard or from another message for the editor. Every result has passed the sanitiser.
import { cleaned, htmlOf, linesOf } from "./html";
import { parseWithInlineStyles } from "./inline-styles";

/** The sanitiser or the editor would remove these elements and join their lines. */
const OTHER_BLOCKS = "article, aside, center, figcaption, figure, footer, header, main, nav, section";
/** The properties of `body` that still make sense when its content is part of another message. */
const BODY_PROPERTY = /^\s*(font|color|background|line-height|direction)/i;
/** A bullet, or a single-level number such as `3.`, `b)` or `iv.`. Word draws its second-level bullet as the letter o. */
const LIST_MARKER = /^(?:[^\p{L}\p{N}]|[oØüvq]|(\d+|[a-z]|[ivx]+)[.)])$/iu;

const styleOf = (element: Element): string => element.getAttribute("data-style") ?? "";

function replaceOtherBlocks(page: Document): void {
  for (const block of page.querySelectorAll(OTHER_BLOCKS)) {
    const div = page.createElement("div");
    div.dataset.style = styleOf(block);
    if (block.tagName === "CENTER") div.setAttribute("align", "center");
    div.append(...block.childNodes);
    block.replaceWith(div);
  }
}

function createList(page: Document, number: string | undefined): HTMLElement {
  if (!number) return page.createElement("ul");
  const list = page.createElement("ol");
  if (/\d/.test(number)) return Object.assign(list, { start: Number(number) });
  const type = /^(i|..+)$/i.test(number) ? "i" : "a";
  const start = type === "a" ? parseInt(number, 36) - 9 : "i ii iii iv v vi vii viii ix x".split(" ").indexOf(number.toLowerCase()) + 1;
  return Object.assign(list, { start: start || 1, type: number === number.toLowerCase() ? type : type.toUpperCase() });
}

/** Word writes a list as indented paragraphs that begin with their marker as text. */
function convertWordLists(page: Document): void {
  let open: { list: HTMLElement; level: number; id: string }[] = [];
  for (const paragraph of page.querySelectorAll("p")) {
    const [, id, depth] = /mso-list:\s*(l\d+) level(\d)/.exec(styleOf(paragraph)) ?? [];
    const marker = [...paragraph.querySelectorAll("span")].find((span) => /mso-list:\s*ignore/i.test(styleOf(span)));
    const match = LIST_MARKER.exec(marker?.textContent?.trim() ?? "");
    if (!id || !marker || !match) continue;
    const level = Number(depth);
    const continues = paragraph.previousElementSibling === open[0]?.list;
    open = continues ? open.filter((one) => one.level < level || (one.level === level && one.id === id)) : [];
    if (open.at(-1)?.level !== level) {
      const list = createList(page, match[1]);
      if (open.length > 0) open.at(-1)!.list.lastElementChild!.append(list);
      else paragraph.before(list);
      open.push({ list, level, id });
    }
    marker.remove();
    const item = open.at(-1)!.list.appendChild(page.createElement("li"));
    item.dataset.style = `${styleOf(paragraph)};margin:0;text-indent:0`;
    item.append(...paragraph.childNodes);
    paragraph.remove();
  }
}

function endsWithTable(fragment: DocumentFragment): boolean {
  const table = [...fragment.querySelectorAll("table:not(table table)")].at(-1);
  if (!table) return false;
  const rest = new Range();
  rest.selectNodeContents(fragment);
  rest.setStartAfter(table);
  return !rest.toString().trim();
}

export function pastedHtml(html: string): string {
  const page = parseWithInlineStyles(html);
  replaceOtherBlocks(page);
  convertWordLists(page);
  const fragment = cleaned(page.body.innerHTML);
  // The empty line receives the cursor, which would otherwise stay in the last cell.
  const lastLine = endsWithTable(fragment) ? linesOf("") : "";
  return htmlOf(fragment) + lastLine;
}

/** Returns the content of an HTML body part, with the font and the colours of its `body` element. */
export function messageContent(html: string): DocumentFragment {
  const page = parseWithInlineStyles(html);
  replaceOtherBlocks(page);
  const { body } = page;
  const attributes = [["bgcolor", "background-color"], ["text", "color"], ["dir", "direction"]].filter(([name]) => body.hasAttribute(name));
  const style = [...attributes.map(([name, property]) => `${property}:${body.getAttribute(name)}`), ...styleOf(body).split(";").filter((one) => BODY_PROPERTY.test(one))];
  if (style.length === 0) return cleaned(body.innerHTML);
  const wrapper = page.createElement("div");
  wrapper.dataset.style = style.join(";");
  wrapper.append(...body.childNodes);
  return cleaned(wrapper.outerHTML);
}
