// Texts are written in English where they are used; a language is a file, or a folder of files, that has them as keys.

export type Words = Record<string, string | Partial<Record<Intl.LDMLPluralRule, string>>>;

const FILES = import.meta.glob<Words>("./languages/**/*.json", { import: "default" });
const RIGHT_TO_LEFT = ["ar", "fa", "he", "ur"];

const codeOf = (path: string) => /languages\/([\w-]+)/.exec(path)![1];

export const languagesOf = (files: typeof FILES): string[] => [...new Set(["en", ...Object.keys(files).map(codeOf)])];

/** Those that there are texts for. */
export const LANGUAGES = languagesOf(FILES);

/** The language of the texts. */
export let language = "en";
/** For `Intl`: how dates and numbers are written. */
export let locale = navigator.language;

let words: Words = {};

/** Takes the first of the wishes that there are texts for. Called once, before anything is drawn or loaded later: the first screen has no `t` at the top of a module. `extra` has the files of texts that only the caller shows. */
export async function chooseLanguage(wishes: readonly (string | undefined)[], formats?: string, extra: typeof FILES = FILES) {
  // A language that lacks the caller's own texts would leave its pages half translated.
  const offered = languagesOf(extra);
  const base = (tag: string) => tag.toLowerCase().split("-")[0];
  const tags = wishes.filter((tag): tag is string => !!tag);
  const chosen = tags.map((tag) => offered.find((code) => code === tag) ?? base(tag)).find((code) => offered.includes(code)) ?? "en";
  try {
    const files = [FILES, extra].flatMap((group) => Object.entries(group)).filter(([path]) => codeOf(path) === chosen);
    words = Object.assign({}, ...(await Promise.all(files.map(([, load]) => load()))));
    language = chosen;
  } catch {
    // without a connection English is better than nothing
  }
  const regional = navigator.languages.find((tag) => base(tag) === base(language));
  locale = [formats, regional].find(isLocale) ?? language;
  document.documentElement.lang = language;
  document.documentElement.dir = RIGHT_TO_LEFT.includes(base(language)) ? "rtl" : "ltr";
}

function isLocale(tag: string | undefined): boolean {
  try {
    return !!tag && Intl.DateTimeFormat.supportedLocalesOf(tag).length > 0;
  } catch {
    return false;
  }
}

type Values = Record<string, string | number>;

function fill(text: string, values: Values): string {
  return text.replace(/\{(\w+)\}/g, (whole, name: string) => {
    const value = values[name];
    return typeof value === "number" ? value.toLocaleString(locale) : (value ?? whole);
  });
}

/** A text in the reader's language. `English|what it is` tells apart words that are the same in English only. */
export function t(text: string, values: Values = {}): string {
  const known = words[text];
  return fill(typeof known === "string" ? known : text.split("|")[0], values);
}

/** A text with a number `{n}`. Its key is the second form; a language has `{ "one": …, "other": … }` for it, and what else it needs. */
export function plural(n: number, one: string, other: string, values: Values = {}): string {
  const forms = words[other];
  const known = typeof forms === "object" ? (forms[new Intl.PluralRules(language).select(n)] ?? forms.other) : forms;
  return fill(known ?? (n === 1 ? one : other), { n, ...values });
}

/** What the server said, in the reader's language where `server.json` has it. There `{…}` stands for what differs. */
export function said(text: string): string {
  const known = Object.hasOwn(words, text) ? words[text] : undefined;
  if (typeof known === "string") return known;
  for (const [key, value] of Object.entries(words)) {
    if (!key.startsWith("~") || typeof value !== "string") continue;
    const pattern = key.slice(1).replace(/[.*+?^$()|[\]\\]/g, "\\$&").replace(/\{(\w+)\}/g, "(?<$1>.+?)");
    const found = new RegExp(`^${pattern}$`).exec(text);
    if (found) return fill(value, found.groups ?? {});
  }
  return text;
}
