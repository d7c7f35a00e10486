// How folders, people, times and sizes are written.
import { locale, t } from "../../shared/language";
import { start } from "../../shared/start";
import type { Address } from "../compose/open";
import { preferences, timeZone } from "../preferences";
import { type Account, type Email, type Folder, isActivityLog, isSnoozedFolder, type Role, ROLES } from "./data/account";
import { orderOf } from "./folders/order";
import type { QuickFilter, SortOrder } from "./place";

export function roleName(role: Role): string {
  return { inbox: t("Inbox"), drafts: t("Drafts"), sent: t("Sent"), archive: t("Archive|folder"), junk: t("Junk"), trash: t("Trash") }[role];
}

export function folderName(folder: Folder): string {
  if (isActivityLog(folder)) return t("Activity log");
  if (folder.name === "Templates" && !folder.parentId) return t("Templates");
  if (isSnoozedFolder(folder)) return t("Snoozed");
  return (folder.role && roleName(folder.role)) || folder.name;
}

export function viewName(view: QuickFilter | SortOrder): string {
  return {
    unread: t("Unread"), starred: t("Starred"), attachments: t("With attachment"),
    oldest: t("Oldest first"), from: t("By sender"), to: t("By recipient"), subject: t("By subject"), size: t("Largest first"),
  }[view];
}

export interface Branch { folder: Folder; depth: number; path: string; above: string[]; hasChildren: boolean }

/** The folders of an account, each before those in it. */
export function treeOf(account: Account): Branch[] {
  const rank = ({ role }: Folder) => (role && ROLES.includes(role) ? ROLES.indexOf(role) : ROLES.length);
  const { compare } = new Intl.Collator(locale, { numeric: true });
  const children = new Map<string | null, Folder[]>();
  for (const folder of [...(account.folders ?? [])].sort((a, b) => rank(a) - rank(b) || orderOf(a) - orderOf(b) || compare(a.name, b.name))) {
    (children.get(folder.parentId) ?? children.set(folder.parentId, []).get(folder.parentId)!).push(folder);
  }
  const below = (above: string[], prefix: string): Branch[] => (children.get(above.at(-1) ?? null) ?? []).flatMap((folder) => {
    const path = prefix + folderName(folder);
    return [{ folder, depth: above.length, path, above, hasChildren: children.has(folder.id) }, ...below([...above, folder.id], `${path}/`)];
  });
  return below([], "");
}

/** Marks that turn the direction of writing can make `fdp.exe` read as `exe.pdf`. */
export const plain = (text: string) => text.replace(/[\u202a-\u202e\u2066-\u2069]/g, "");

export const subjectOf = (email: Email) => plain(email.subject ?? "").trim() || t("(no subject)");
export const nameOf = (who: Address | undefined) => plain(who?.name?.trim() || who?.email || "") || t("(no name)");

/** Returns "Carla" for "Carla Keller", "Keller, Carla" and "Dr. Carla Keller". */
export function firstNameOf(who: Address | undefined): string {
  const [beforeComma, afterComma = ""] = nameOf(who).split(",");
  const firstWord = (text: string) => text.split(/\s+/).find((word) => word !== "" && !word.endsWith("."));
  return who?.name?.trim() ? (firstWord(afterComma) ?? firstWord(beforeComma) ?? nameOf(who)) : nameOf(who);
}

export const isMe = (who: Address | undefined) => who?.email.toLowerCase() === start.session?.mail.toLowerCase();

const formats = new Map<string, Intl.DateTimeFormat>();

function format(date: Date, options: Intl.DateTimeFormatOptions): string {
  const key = JSON.stringify(options) + preferences().timeZone;
  return (formats.get(key) ?? formats.set(key, new Intl.DateTimeFormat(locale, { ...options, timeZone: timeZone() })).get(key)!).format(date);
}

/** Returns a function that converts a time to the number of calendar days since 1970 in the user's time zone. */
export function dayCounter(): (time: string | number) => number {
  const dates = new Intl.DateTimeFormat("en-US", { timeZone: timeZone() });
  return (time) => {
    const [month, day, year] = dates.format(new Date(time)).split("/").map(Number);
    return Date.UTC(year, month - 1, day) / 86_400_000;
  };
}

/** Only as much as tells it from today. */
export function shortTime(time: string): string {
  const date = new Date(time);
  const shares = (options: Intl.DateTimeFormatOptions) => format(date, options) === format(new Date(), options);
  if (shares({ dateStyle: "short" })) return format(date, { timeStyle: "short" });
  return format(date, shares({ year: "numeric" }) ? { day: "numeric", month: "short" } : { dateStyle: "medium" });
}

export const longTime = (time: string) => format(new Date(time), { dateStyle: "medium", timeStyle: "short" });

export function sizeOf(bytes: number): string {
  const [unit, value] = bytes < 1e6 ? ["kilobyte", Math.ceil(bytes / 1e3)] : ["megabyte", bytes / 1e6];
  return value.toLocaleString(locale, { style: "unit", unit, maximumFractionDigits: 1 });
}
