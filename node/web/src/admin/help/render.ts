// Converts a chapter of the manual to HTML. The Markdown is part of the build, never user input.

import { Marked, Renderer, type Tokens } from "marked";

import { headingId } from "./heading-id";

const SOURCES = import.meta.glob<string>("./{guide,reference,webmail}/*.md", { base: "../../../../../docs", query: "?raw", import: "default" });
const IMAGES = import.meta.glob<string>("./guide/images/*", { base: "../../../../../docs", query: "?url", import: "default", eager: true });

/** Resolves a relative link of a chapter. The result's `file` is a key of `SOURCES` or `IMAGES`. */
function resolve(chapter: string, href: string): { file: string; hash: string } {
  const { pathname, hash } = new URL(href, `file:///${chapter}.md`);
  return { file: `.${pathname}`, hash };
}

function link(chapter: string, href: string, content: string): string {
  if (/^https?:/.test(href)) return `<a href="${encodeURI(href)}" target="_blank" rel="noreferrer">${content}</a>`;
  const { file, hash } = resolve(chapter, href);
  // A link to a document for developers has no target in the console.
  return file in SOURCES ? `<a href="/admin/help${file.slice(1, -".md".length)}${hash}">${content}</a>` : content;
}

/** Wide content scrolls sideways, and the keyboard must be able to scroll it. */
const scrollable = (html: string) => `<div class="manual-scroll" tabindex="0">${html}</div>`;

function parserFor(chapter: string): Marked {
  const usedIds = new Map<string, number>();
  const plain = Renderer.prototype;
  return new Marked({
    renderer: {
      heading({ depth, text, tokens }: Tokens.Heading) {
        return `<h${depth} id="${headingId(text, usedIds)}" tabindex="-1">${this.parser.parseInline(tokens)}</h${depth}>`;
      },
      link({ href, tokens }: Tokens.Link) {
        return link(chapter, href, this.parser.parseInline(tokens));
      },
      image(token: Tokens.Image) {
        return plain.image.call(this, { ...token, href: IMAGES[resolve(chapter, token.href).file] ?? token.href });
      },
      table(token: Tokens.Table) {
        return scrollable(plain.table.call(this, token));
      },
      code(token: Tokens.Code) {
        return scrollable(plain.code.call(this, token));
      },
    },
  });
}

/** Returns the Markdown of a chapter that the table of contents lists. */
export function loadChapter(chapter: string): Promise<string> {
  return SOURCES[`./${chapter}.md`]();
}

/** Returns the HTML of a chapter that the table of contents lists. */
export async function renderChapter(chapter: string): Promise<string> {
  return parserFor(chapter).parse(await loadChapter(chapter));
}
