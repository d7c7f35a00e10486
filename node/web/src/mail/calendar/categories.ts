// Event categories, which are JSCalendar keywords and are stored as CATEGORIES. iCalendar has no
// colour for a category, so it is derived from the name and is the same for every viewer.
import { t } from "../../shared/language";
import type { CalendarEvent } from "./events";

/** The colours, each with the words that name it in the languages of webmail. */
const COLOUR_WORDS: Record<string, RegExp> = {
  red: /^(red|rot(e[rs]?)?|rouge|roj[ao]|ross[ao]|rood|rode|czerwon[aye]|červen[áýé])$/,
  orange: /^(orange(ne)?|naranja|arancione|oranje|pomarańczow[aye]|oranžov[áýé])$/,
  yellow: /^(yellow|gelb(e[rs]?)?|jaune|amarill[ao]|giall[ao]|geel|gele|żółt[aye]|žlut[áýé])$/,
  green: /^(green|grün(e[rs]?)?|verte?|verde|groene?|zielon[aye]|zelen[áýé])$/,
  teal: /^(teal|türkis|turquoise|turquesa|turchese|turkusow[aye]|tyrkysov[áýé])$/,
  blue: /^(blue?|blau(e[rs]?)?|bleue?|azul|blauwe?|niebieski?[ae]?|modr[áýé])$/,
  purple: /^(purple|lila|violett?e?|púrpura|morad[ao]|viola|paarse?|fioletow[aye]|fialov[áýé])$/,
  pink: /^(pink|rosa|rose|roze|różow[aye]|růžov[áýé])$/,
};
const COLOURS = Object.keys(COLOUR_WORDS);

/** Outlook compares the names of categories without regard to case. */
const fold = (name: string): string => name.normalize().trim().toLowerCase();

/** Returns the colour that the name mentions, as Outlook's default names do, or else a fixed one. */
export function categoryColour(name: string): string {
  const folded = fold(name);
  for (const word of folded.split(/\P{L}+/u)) {
    const named = COLOURS.find((colour) => COLOUR_WORDS[colour].test(word));
    if (named) return named;
  }
  const hash = [...folded].reduce((sum, letter) => (sum * 37 + letter.codePointAt(0)!) % 65_521, 0);
  return COLOURS[hash % COLOURS.length];
}

/** The order does not depend on the viewer's language, because the first category gives the colour. */
export function categoriesOf({ keywords }: Pick<CalendarEvent, "keywords">): string[] {
  return Object.keys(keywords ?? {}).sort();
}

export function eventColour(event: Pick<CalendarEvent, "keywords">): string | undefined {
  return categoriesOf(event).map(categoryColour)[0];
}

/** Removes repeated names. The first spelling is kept. */
export function distinctCategories(names: string[]): string[] {
  const byKey = new Map<string, string>();
  for (const name of names) byKey.set(fold(name), byKey.get(fold(name)) ?? name);
  return [...byKey.values()];
}

/** Splits typed text at the separators that Outlook does not allow in a name. */
export function parseCategories(text: string): string[] {
  const names = text.split(/[,;]/).map((name) => name.trim());
  return names.filter(Boolean);
}

/** Returns the names that are in use and Outlook's defaults, if they match and are not yet chosen. */
export function suggestCategories(text: string, inUse: string[], chosen: string[]): string[] {
  const defaults = [
    t("Blue category"),
    t("Green category"),
    t("Orange category"),
    t("Purple category"),
    t("Red category"),
    t("Yellow category"),
  ];
  const taken = new Set(chosen.map(fold));
  const matches = (name: string) => !taken.has(fold(name)) && fold(name).includes(fold(text));
  return distinctCategories([...inUse, ...defaults]).filter(matches);
}
