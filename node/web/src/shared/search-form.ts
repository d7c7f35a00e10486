// The form in which text is compared in searches. It matches the server's `fold_accents`.

const PLAIN_LETTERS: Record<string, string> = {
  ß: "ss",
  æ: "ae",
  œ: "oe",
  þ: "th",
  ø: "o",
  ł: "l",
  đ: "d",
  ð: "d",
  ı: "i",
};

/** Returns a text in lower case and without accents. The marks of Japanese and Indic scripts form other letters, so they stay. */
export const searchForm = (text: string): string =>
  text
    .normalize("NFKD")
    .toLowerCase()
    .replace(/(?<![\p{sc=Hiragana}\p{sc=Katakana}\u0900-\u0eff])\p{M}/gu, "")
    .replace(/[ßæœþøłđðı]/g, (letter) => PLAIN_LETTERS[letter]);
