// Splits a chapter of the manual into sections of plain text.

import { lexer, type MarkedToken, type Token } from "marked";

import type { Chapter } from "./contents";
import { headingId } from "./heading-id";

export interface Section {
  chapter: Chapter;
  heading: string;
  /** The id of the heading. It is empty for the introduction of a chapter. */
  anchor: string;
  text: string;
}

const inlineText = (tokens: Token[]): string => tokens.map(plainText).join("");

function plainText(source: Token): string {
  // No extensions are registered, so every token has a built-in type.
  const token = source as MarkedToken;
  switch (token.type) {
    case "table":
      return [token.header, ...token.rows].flat().map((cell) => inlineText(cell.tokens)).filter(Boolean).join(" · ");
    case "list":
      return token.items.flatMap((item) => item.tokens).map(plainText).join(" ");
    case "html":
    case "image":
      return "";
    default:
      if ("tokens" in token && token.tokens) return inlineText(token.tokens);
      return "text" in token ? token.text : " ";
  }
}

export function splitSections(chapter: Chapter, markdown: string): Section[] {
  const sections: Section[] = [];
  const usedIds = new Map<string, number>();
  for (const token of lexer(markdown)) {
    const text = plainText(token).replace(/\s+/g, " ").trim();
    const current = sections.at(-1);
    if (token.type === "heading") {
      const id = headingId(token.text, usedIds);
      sections.push({ chapter, heading: text, anchor: current ? id : "", text: "" });
    } else if (current) {
      current.text = `${current.text} ${text}`.trim();
    }
  }
  return sections;
}

/** Returns the path of a section below `docs/`, such as `guide/users#templates`. */
export function sectionPath({ chapter, anchor }: Section): string {
  return anchor ? `${chapter.path}#${anchor}` : chapter.path;
}
