// Converts search terms to a filter for `Email/query` (RFC 8621 §4.4.1).
import { DAY, fromLocalTime, toLocalTime } from "../../../shared/local-time";
import { start } from "../../../shared/start";
import { timeZone } from "../../preferences";
import { type Account, accountOf, isActivityLog } from "../data/account";
import { keywordForName } from "../label-keywords";
import { labelNamed, labelsIn } from "../labels";
import { folderName, treeOf } from "../words";
import { ANYWHERE, type Term } from "./terms";

export type Filter = Record<string, unknown>;

const TEXT_CONDITIONS = new Map(Object.entries({
  "": ["text"], from: ["from"], to: ["to"], cc: ["cc"], bcc: ["bcc"], participants: ["from", "to", "cc", "bcc"], subject: ["subject"], body: ["body"], file: ["attachmentName"],
}));
const STATES: [RegExp, Filter][] = [
  [/^(is:unread|read:(no|false))$/, { notKeyword: "$seen" }],
  [/^(is:read|read:(yes|true))$/, { hasKeyword: "$seen" }],
  [/^(is:(starred|flagged)|flagged:(yes|true))$/, { hasKeyword: "$flagged" }],
  [/^(is:un(starred|flagged)|flagged:(no|false))$/, { notKeyword: "$flagged" }],
  [/^is:(answered|replied)$/, { hasKeyword: "$answered" }],
  [/^is:draft$/, { hasKeyword: "$draft" }],
  [/^(has:attachments?|hasattachment:(yes|true))$/, { hasAttachment: true }],
  [/^hasattachment:(no|false)$/, { hasAttachment: false }],
];
/** No folder has this id, so the filter matches no message. */
const NOTHING: Filter = { inMailbox: "none" };

const combine = (operator: string, conditions: Filter[]): Filter => (conditions.length === 1 && operator !== "NOT" ? conditions[0] : { operator, conditions });

/** A calendar day is held as its midnight in UTC. */
const today = (): Date => new Date(toLocalTime(Date.now(), timeZone()).slice(0, 10));

/** Returns the instant at which a day begins in the user's time zone. */
function startOf(day: Date, daysLater = 0): string {
  // `fromLocalTime` reads only years of four digits, and offsets of whole minutes.
  const midnight = Math.min(Math.max(day.getTime() + daysLater * DAY, 0), Date.UTC(9999, 0));
  return fromLocalTime(new Date(midnight).toISOString().slice(0, 16), timeZone()).toISOString().replace(/\.\d+/, "");
}

/** Dates with the year last and slashes are rejected, because the order of day and month is ambiguous. */
function parseDay(value: string): Date | undefined {
  if (value === "today" || value === "yesterday") return new Date(today().getTime() - (value === "today" ? 0 : DAY));
  const [year, month, day] = (/^(\d{4})[-/](\d\d?)[-/](\d\d?)$/.exec(value)?.slice(1) ?? /^(\d\d?)\.(\d\d?)\.(\d{4})$/.exec(value)?.slice(1).reverse() ?? []).map(Number);
  const date = new Date(Date.UTC(year, month - 1, day));
  return date.getUTCMonth() === month - 1 && year >= 1970 ? date : undefined;
}

function dateCondition(comparison: string, value: string): Filter | undefined {
  const day = parseDay(value);
  if (!day) return undefined;
  const [first, next] = [startOf(day), startOf(day, 1)];
  return { "<": { before: first }, "<=": { before: next }, ">": { after: next }, ">=": { after: first } }[comparison] ?? { after: first, before: next };
}

function ageCondition(name: "before" | "after", value: string): Filter | undefined {
  const [, count, unit] = /^(\d{1,3})([dwmy])$/.exec(value) ?? [];
  const days = Number(count) * ({ w: 7, m: 30.44, y: 365.25 }[unit] ?? 1);
  return count ? { [name]: startOf(today(), -Math.round(days)) } : undefined;
}

function sizeCondition(name: "minSize" | "maxSize", value: string): Filter | undefined {
  const [, number, unit] = /^(\d{1,9}(?:[.,]\d+)?)([km]?)b?$/.exec(value) ?? [];
  return number ? { [name]: Math.round(Number(number.replace(",", ".")) * ({ k: 1e3, m: 1e6 }[unit] ?? 1)) } : undefined;
}

function foldersNamed(value: string, account: Account): string[] {
  const name = value.toLowerCase();
  return treeOf(account)
    .filter(({ folder, path }) => [isActivityLog(folder) ? null : ANYWHERE, folder.role, folder.role === "junk" ? "spam" : null, folder.name, folderName(folder), path].some((one) => one?.toLowerCase() === name))
    .map(({ folder }) => folder.id);
}

function inFolders(ids: string[], account: Account): Filter {
  return ids.length === 1 ? { inMailbox: ids[0] } : { inMailboxOtherThan: (account.folders ?? []).map(({ id }) => id).filter((id) => !ids.includes(id)) };
}

function labelCondition(name: string, account: Account): Filter | undefined {
  const label = labelNamed(name, labelsIn(account));
  if (label) return { hasKeyword: label.keyword };
  // A colleague's label may be only on messages that have not been loaded.
  return account === accountOf() ? undefined : { hasKeyword: keywordForName(name) };
}

function fieldCondition({ field, value, phrase }: Term, account: Account): Filter | undefined {
  const lower = value.toLowerCase();
  const [, comparison, operand] = /^([<>]?=?)(.*)$/s.exec(lower)!;
  const names = TEXT_CONDITIONS.get(field);
  if (names) {
    const isMe = lower === "me" && !phrase && /^(from|to|b?cc)$/.test(names[0]);
    // In another mailbox, the user also writes and receives under its address.
    const values = isMe ? [start.session!.mail, account.address ?? []].flat() : [value];
    return combine("OR", names.flatMap((name) => values.map((one) => ({ [name]: isMe || phrase ? `"${one}"` : one }))));
  }
  switch (field) {
    case "in": {
      const ids = foldersNamed(value, account);
      // The term counts as valid until the folders have been loaded.
      return ids.length > 0 || !account.folders ? inFolders(ids, account) : undefined;
    }
    case "label": return labelCondition(value, account);
    case "list": return { header: ["List-Id", value.replace("@", ".")] };
    case "before": return dateCondition("<", lower);
    case "after": return dateCondition(">=", lower);
    case "received": return dateCondition(comparison, operand);
    case "older_than": return ageCondition("before", lower);
    case "newer_than": return ageCondition("after", lower);
    case "larger": return sizeCondition("minSize", lower);
    case "smaller": return sizeCondition("maxSize", lower);
    case "size": return sizeCondition(comparison.startsWith("<") ? "maxSize" : "minSize", operand);
    default: return STATES.find(([pattern]) => pattern.test(`${field}:${lower}`))?.[1];
  }
}

/** Returns `undefined` if any part of the term is not understood. */
export function conditionOf(term: Term, account: Account): Filter | undefined {
  const parts = term.group?.terms.map((one) => conditionOf(one, account)) ?? [term.isStray || term.value.trim() === "" ? undefined : fieldCondition(term, account)];
  if (parts.length === 0 || parts.includes(undefined)) return undefined;
  const condition = combine(term.group?.operator ?? "AND", parts as Filter[]);
  return term.not ? combine("NOT", [condition]) : condition;
}

/** Returns the ids of the folders that are searched. Trash, Junk and the activity log are included only if a term names them. */
export function foldersOf(terms: Term[], account: Account): Set<string> {
  const named = (some: Term[], not = false) => some.filter((term) => term.field === "in" && !!term.not === not).flatMap(({ value }) => foldersNamed(value, account));
  const nested = (some: Term[]): Term[] => some.flatMap(({ group, not }) => (group && !not ? [...group.terms, ...nested(group.terms)] : []));
  const ordinary = (account.folders ?? []).filter((folder) => folder.role !== "trash" && folder.role !== "junk" && !isActivityLog(folder)).map(({ id }) => id);
  const [included, excluded] = [named(terms), named(terms, true)];
  return new Set((included.length > 0 ? included : [...ordinary, ...named(nested(terms))]).filter((id) => !excluded.includes(id)));
}

/** A search with a term that is not understood finds nothing, because the user might act on results that ignore the term. */
export function filterOf(terms: Term[], account: Account): Filter {
  if (terms.length === 0 || !terms.every((term) => conditionOf(term, account))) return NOTHING;
  const conditions = terms.filter(({ field }) => field !== "in").map((term) => conditionOf(term, account)!);
  return { operator: "AND", conditions: [...conditions, inFolders([...foldersOf(terms, account)], account)] };
}
