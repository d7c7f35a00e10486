// Converts between the names of labels and their IMAP keywords. The keyword is all that other users
// of a mailbox receive, so it must carry a readable name.

/** The prefix keeps labels apart from keywords that mail clients interpret, such as `junk`. */
export const LABEL_PREFIX = "label-";

/** The server allows 128 bytes. The rest is for the number that makes a keyword unique. */
const MAX_KEYWORD_LENGTH = 120;

/** A keyword must be ASCII. Accents are dropped, and other letters become `_` and a code point. */
function encodeCharacter(character: string): string {
  const base = character.normalize("NFD")[0];
  if (/[a-z0-9]/.test(base)) return base;
  return `_${character.codePointAt(0)!.toString(36).padStart(4, "0")}`;
}

function decodeCharacter(escape: string): string {
  const codePoint = parseInt(escape.slice(1), 36);
  const character = codePoint <= 0x10ffff ? String.fromCodePoint(codePoint) : "";
  // Any client can set a keyword, and control characters could reorder the text of a row.
  return /^\P{C}$/u.test(character) ? character : escape;
}

export function keywordForName(name: string): string {
  const text = name.toLowerCase().normalize("NFC").trim();
  const words = text.match(/[\p{L}\p{M}\p{N}]+/gu) ?? [text];
  const parts = words.flatMap((word) => ["-", ...[...word].map(encodeCharacter)]).slice(1);
  let keyword = LABEL_PREFIX;
  for (const part of parts) {
    if (keyword.length + part.length > MAX_KEYWORD_LENGTH) break;
    keyword += part;
  }
  return keyword;
}

export function nameForKeyword(keyword: string): string {
  const name = keyword
    .slice(LABEL_PREFIX.length)
    .replaceAll("-", " ")
    .replace(/_[a-z0-9]{4}/g, decodeCharacter)
    .trim();
  return name.replace(/^./u, (first) => first.toUpperCase()) || keyword;
}
