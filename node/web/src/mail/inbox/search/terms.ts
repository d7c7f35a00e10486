// What is typed into the search box, and the filter that it means.
import type { Account } from "../data/account";
import { folderName } from "../words";

export interface Term {
  /** Such as `from`; empty for words. */
  field: string;
  value: string;
  not?: boolean;
  /** It stood in quotes. */
  phrase?: boolean;
}

type Filter = Record<string, unknown>;

const TEXTS: Record<string, string> = { "": "text", from: "from", to: "to", cc: "cc", subject: "subject", body: "body", file: "attachmentName" };
const FIELDS = [...Object.keys(TEXTS), "in", "has", "is", "before", "after", "larger", "smaller"];
const STATES = new Map<string, Filter>([
  ["is unread", { notKeyword: "$seen" }], ["is read", { hasKeyword: "$seen" }], ["is starred", { hasKeyword: "$flagged" }],
  ["is answered", { hasKeyword: "$answered" }], ["has attachment", { hasAttachment: true }],
]);
export const ANYWHERE = "anywhere";

export function termsOf(text: string): Term[] {
  return [...text.matchAll(/(-?)(?:([a-z]+):)?(?:["“„]([^"“”]*)["”“]?|(\S*))/gi)].flatMap(([whole, minus, name = "", quoted, word]) => {
    const field = name.toLowerCase();
    const not = minus !== "";
    const term = FIELDS.includes(field) ? { field, value: quoted ?? word, not, phrase: quoted !== undefined } : { field: "", value: whole.slice(minus.length), not };
    return term.value.trim() === "" ? [] : [term];
  });
}

export function textOf(terms: Term[]): string {
  const one = ({ field, value, not, phrase }: Term) =>
    `${not ? "-" : ""}${field && `${field}:`}${phrase || /\s/.test(value) ? `"${value.replaceAll('"', "")}"` : value}`;
  return terms.map(one).join(" ");
}

/** `undefined` if it makes no sense, such as half a date. */
export function conditionOf({ field, value, phrase }: Term): Filter | undefined {
  if (field in TEXTS) return { [TEXTS[field]]: phrase ? `"${value}"` : value };
  if (field === "before" || field === "after") {
    const [, year, month, day] = /^(\d{4})[-/](\d\d?)[-/](\d\d?)$/.exec(value)?.map(Number) ?? [];
    const date = new Date(year, month - 1, day);
    return date.getMonth() === month - 1 ? { [field]: date.toISOString().replace(/\.\d+/, "") } : undefined;
  }
  if (field === "larger" || field === "smaller") {
    const [, number, unit] = /^(\d{1,9}(?:[.,]\d+)?)([km]?)b?$/i.exec(value) ?? [];
    const bytes = number && Math.round(Number(number.replace(",", ".")) * ({ k: 1e3, m: 1e6 }[unit.toLowerCase()] ?? 1));
    return bytes === undefined ? undefined : { [field === "larger" ? "minSize" : "maxSize"]: bytes };
  }
  return STATES.get(`${field} ${value.toLowerCase()}`);
}

/** Ids of the folders that are searched. Trash and Junk only if they are named. */
export function foldersOf(terms: Term[], account: Account): Set<string> {
  const all = account.folders ?? [];
  const named = (not: boolean) => terms.filter((term) => term.field === "in" && !!term.not === not).map(({ value }) => value.toLowerCase());
  const [wanted, unwanted] = [named(false), named(true)];
  return new Set(all.filter((folder) => {
    const names = [ANYWHERE, folder.role, folder.name.toLowerCase(), folderName(folder).toLowerCase()];
    const isAmong = (list: string[]) => list.some((name) => names.includes(name));
    return !isAmong(unwanted) && (wanted.length > 0 ? isAmong(wanted) : folder.role !== "trash" && folder.role !== "junk");
  }).map(({ id }) => id));
}

export function filterOf(terms: Term[], account: Account): Filter {
  const searched = foldersOf(terms, account);
  const others = (account.folders ?? []).map(({ id }) => id).filter((id) => !searched.has(id));
  const conditions = terms.flatMap((term) => {
    const condition = conditionOf(term);
    return condition ? [term.not ? { operator: "NOT", conditions: [condition] } : condition] : [];
  });
  return { operator: "AND", conditions: [...conditions, searched.size === 1 ? { inMailbox: [...searched][0] } : { inMailboxOtherThan: others }] };
}
