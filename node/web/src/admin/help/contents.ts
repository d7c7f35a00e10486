import summary from "../../../../../docs/SUMMARY.md?raw";

export interface Chapter {
  title: string;
  /** The path below `docs/` without the extension, such as `guide/users`. */
  path: string;
}

export interface Part {
  title: string;
  chapters: Chapter[];
}

/** The documents for developers are not built into the console. */
const CHAPTER_LINK = /\[(.+)\]\(((?:guide|reference|webmail)\/.+)\.md\)/g;

function parsePart(text: string): Part {
  const chapters = [...text.matchAll(CHAPTER_LINK)].map(([, title, path]) => ({ title, path }));
  return { title: text.split("\n")[0], chapters };
}

/** The manual's table of contents. */
export const PARTS: Part[] = summary.split(/^# /m).map(parsePart).filter((part) => part.chapters.length > 0);

export const CHAPTERS: Chapter[] = PARTS.flatMap((part) => part.chapters);
