// Contacts (JSContact), as far as the pages know them.
import { locale, t } from "../../shared/language";
import type { Privacy } from "../groupware/privacy";
import { findAll, type Keyed } from "../groupware/records";

export const CARD = "ContactCard";
/** What lists need: photos are large. */
export const BRIEF = { properties: ["uid", "kind", "name", "emails", "organizations"] };

export interface Component { kind: string; value: string }
export interface Entry { contexts?: Record<string, boolean>; features?: Record<string, boolean>; pref?: number }
export interface Postal extends Entry { components?: Component[]; full?: string }
export interface Anniversary { kind: string; date: { "@type"?: string; year?: number; month?: number; day?: number; utc?: string } }

export interface Card {
  id: string;
  uid?: string;
  kind?: string;
  addressBookIds?: Record<string, boolean>;
  name?: { full?: string; components?: Component[] } | null;
  nicknames?: Keyed<{ name: string }> | null;
  organizations?: Keyed<{ name?: string; units?: { name: string }[] }> | null;
  titles?: Keyed<{ name: string }> | null;
  emails?: Keyed<Entry & { address: string }> | null;
  phones?: Keyed<Entry & { number: string }> | null;
  addresses?: Keyed<Postal> | null;
  anniversaries?: Keyed<Anniversary> | null;
  links?: Keyed<Entry & { uri: string }> | null;
  onlineServices?: Keyed<Entry & { uri?: string }> | null;
  keywords?: Record<string, boolean> | null;
  notes?: Keyed<{ note: string }> | null;
  media?: Keyed<{ kind: string; uri?: string; mediaType?: string }> | null;
  members?: Record<string, boolean> | null;
  privacy?: Privacy | null;
  /** Only on cards of the global address list. */
  "posthouse.invalid:manager"?: { id: string; name: string };
}

export const all = <T>(map: Keyed<T> | null | undefined): T[] => Object.values(map ?? {});
export const partOf = (components: Component[] | undefined, kind: string) => (components ?? []).filter((one) => one.kind === kind).map(({ value }) => value).join(" ");
export const companyOf = (card: Partial<Card>) => all(card.organizations)[0]?.name ?? "";
/** The preferred one first. */
export const emailsOf = (card: Partial<Card>) => all(card.emails).sort((a, b) => (a.pref ?? 101) - (b.pref ?? 101));
export const addressesOf = (card: Partial<Card>) => emailsOf(card).map(({ address }) => address);
export const wholeName = (components?: Component[]) => ["title", "given", "given2", "surname", "surname2", "generation", "credential"].map((kind) => partOf(components, kind)).filter(Boolean).join(" ");
export const nameOfCard = (card: Partial<Card>) => card.name?.full || wholeName(card.name?.components) || companyOf(card) || addressesOf(card)[0] || t("(no name)");

/** Only pictures that the card itself holds, and no drawings: those can carry scripts, and other addresses would tell a stranger who looks. */
export const photoOf = (card: Partial<Card>) => all(card.media).find(({ kind, uri }) => kind === "photo" && /^data:image\/(jpeg|png|gif|webp|avif);base64,/i.test(uri ?? ""))?.uri;

export type Use = "" | "work" | "private" | "mobile" | "fax";

export const usageOf = ({ contexts, features }: Entry): Use =>
  features?.mobile ? "mobile" : features?.fax ? "fax" : contexts?.work ? "work" : contexts?.private ? "private" : "";
export const usageText = (use: Use) => ({ "": t("Other|address"), work: t("Work"), private: t("Home"), mobile: t("Mobile"), fax: t("Fax") })[use];

export function postalText({ components, full }: Postal): string {
  const line = (...kinds: string[]) => kinds.map((kind) => partOf(components, kind)).filter(Boolean).join(" ");
  return [line("name", "number"), line("apartment"), line("postOfficeBox"), line("postcode", "locality"), line("region"), line("country")].filter(Boolean).join("\n") || (full ?? "");
}

export function birthdayOf(card: Partial<Card>): { year?: number; month: number; day: number } | undefined {
  const date = all(card.anniversaries).find(({ kind }) => kind === "birth")?.date;
  const [year, month, day] = date?.utc ? date.utc.slice(0, 10).split("-").map(Number) : [date?.year, date?.month, date?.day];
  return month && day && month <= 12 && day <= 31 && (year ?? 0) < 10_000 ? { year, month, day } : undefined;
}

export function birthdayText({ year, month, day }: NonNullable<ReturnType<typeof birthdayOf>>): string {
  return new Intl.DateTimeFormat(locale, { timeZone: "UTC", day: "numeric", month: "long", year: year ? "numeric" : undefined }).format(Date.UTC(year ?? 2000, month - 1, day));
}

/** Whether a member of a group is only an email address (RFC 6350 §6.6.5). */
export const isAddressMember = (uid: string) => /^mailto:/i.test(uid);

/** Returns cards that stand for the members that are only email addresses. */
export function addressMembers(group: Partial<Card>): Card[] {
  return Object.keys(group.members ?? {}).filter(isAddressMember).map((uid) => {
    // The parser of query strings decodes leniently, but it would read a plus sign as a space.
    const address = new URLSearchParams(`to=${uid.slice("mailto:".length).split("?")[0].replace(/[+&]/g, encodeURIComponent)}`).get("to")!;
    return { id: uid, uid, emails: { only: { address } } };
  });
}

export async function membersOf(accountId: string, group: Partial<Card>, get = BRIEF): Promise<Card[]> {
  const [uids, found] = [Object.keys(group.members ?? {}), new Map<string | undefined, Card>(addressMembers(group).map((card) => [card.uid, card]))];
  for (let at = 0; at < uids.length; at += 50) {
    const filter = { operator: "OR", conditions: uids.slice(at, at + 50).map((uid) => ({ uid })) };
    for (const card of await findAll<Card>(CARD, accountId, { filter }, get)) found.set(card.uid, card);
  }
  return [...found.values()];
}
