// Finds contacts that may be the same person, and combines their details.
import { searchForm } from "../../shared/search-form";
import { isPrivate } from "../groupware/privacy";
import { difference, type Keyed, newKey, type Patch } from "../groupware/records";
import {
  addressesOf,
  all,
  type Anniversary,
  type Card,
  type Entry,
  postalText,
  wholeName,
} from "./cards";

const fullName = (card: Card): string => card.name?.full || wholeName(card.name?.components);
/** "Meier, Petra" and "Petra Meier" have the same key. */
const nameKey = (name: string): string =>
  searchForm(name)
    .split(/[\s,.]+/)
    .filter(Boolean)
    .sort()
    .join(" ");

function groupedBy<K>(cards: Card[], keysOf: (card: Card) => K[]): Map<K, Card[]> {
  const groups = new Map<K, Card[]>();
  for (const card of cards) {
    for (const key of keysOf(card)) {
      if (!groups.has(key)) groups.set(key, []);
      groups.get(key)!.push(card);
    }
  }
  return groups;
}

/** Returns the sets of contacts that are linked by a name or an email address, in the order of `cards`. */
export function duplicateSets(cards: Card[]): Card[][] {
  const people = cards.filter(({ kind }) => kind !== "group");
  const keysOf = (card: Card): string[] =>
    [nameKey(fullName(card)), ...addressesOf(card).map((address) => address.toLowerCase())].filter(
      Boolean,
    );
  const holders = groupedBy(people, keysOf);
  const firstOfSet = new Map<Card, Card>();
  for (const first of people) {
    const linked = firstOfSet.has(first) ? new Set<Card>() : new Set([first]);
    for (const card of linked) {
      firstOfSet.set(card, first);
      for (const key of keysOf(card)) {
        for (const holder of holders.get(key) ?? []) linked.add(holder);
        holders.delete(key);
      }
    }
  }
  return [...groupedBy(people, (card) => [firstOfSet.get(card)]).values()].filter(
    (set) => set.length > 1,
  );
}

/** Adds the entries of `other` that `kept` lacks, and completes those that it has. The preferred entry stays the same. */
function union<T extends object>(
  kept: Keyed<T> | null | undefined,
  other: Keyed<T> | null | undefined,
  identity: (entry: T) => string,
): Keyed<T> | undefined {
  const merged = { ...kept };
  const hasOwn = Object.keys(merged).length > 0;
  for (const entry of all(other)) {
    const key =
      Object.keys(merged).find(
        (one) => searchForm(identity(merged[one])) === searchForm(identity(entry)),
      ) ?? newKey();
    const added: T & Entry = { ...entry };
    if (hasOwn) delete added.pref;
    merged[key] = Object.assign({ ...merged[key] }, added, merged[key]);
  }
  return Object.keys(merged).length > 0 ? merged : undefined;
}

/** A date gains the year that only the other contact has. */
function withYears(
  dates: Keyed<Anniversary> | undefined,
  other: Card,
): Keyed<Anniversary> | undefined {
  const completed = (own: Anniversary): Anniversary => {
    const isSameDay = ({ kind, date }: Anniversary): boolean =>
      kind === own.kind && date.month === own.date.month && date.day === own.date.day;
    const year = own.date.year ?? all(other.anniversaries).find(isSameDay)?.date.year;
    return { ...own, date: { ...own.date, year } };
  };
  return (
    dates && Object.fromEntries(Object.entries(dates).map(([key, own]) => [key, completed(own)]))
  );
}

/** The editor and many other clients show only one note. */
function joinedNotes(kept: Card, other: Card): Card["notes"] {
  const own = all(kept.notes).map(({ note }) => note);
  const added = all(other.notes)
    .map(({ note }) => note)
    .filter((note) => !own.some((one) => one.includes(note)));
  return added.length > 0
    ? { [Object.keys(kept.notes ?? {})[0] ?? newKey()]: { note: [...own, ...added].join("\n\n") } }
    : kept.notes;
}

function merged(kept: Card, other: Card): Card {
  // The server names a contact without a name after its company or its address.
  const isNamed = (card: Card): boolean =>
    !["", all(card.organizations)[0]?.name, ...addressesOf(card)].includes(fullName(card));
  const name = isNamed(kept) || !isNamed(other) ? kept.name : other.name;
  const isOtherName =
    isNamed(kept) && isNamed(other) && nameKey(fullName(kept)) !== nameKey(fullName(other));
  const nicknames = {
    ...other.nicknames,
    ...(isOtherName && { former: { name: fullName(other) } }),
  };
  return {
    ...other,
    ...kept,
    name,
    nicknames: union(kept.nicknames, nicknames, (one) => one.name),
    organizations: union(kept.organizations, other.organizations, (one) => one.name ?? ""),
    titles: union(kept.titles, other.titles, (one) => one.name),
    // Addresses that differ in an accent are different addresses.
    emails: union(kept.emails, other.emails, (one) =>
      encodeURIComponent(one.address.toLowerCase()),
    ),
    phones: union(kept.phones, other.phones, (one) => one.number.replace(/^tel:|[\s()./-]/g, "")),
    addresses: union(kept.addresses, other.addresses, postalText),
    links: union(kept.links, other.links, (one) => one.uri),
    onlineServices: union(kept.onlineServices, other.onlineServices, (one) => one.uri ?? ""),
    media: union(kept.media, other.media, (one) => one.kind),
    anniversaries: withYears(
      union(kept.anniversaries, other.anniversaries, (one) => one.kind),
      other,
    ),
    notes: joinedNotes(kept, other),
    keywords: (kept.keywords ?? other.keywords) && { ...kept.keywords, ...other.keywords },
    privacy: isPrivate(kept.privacy) || !isPrivate(other.privacy) ? kept.privacy : other.privacy,
  };
}

/** Returns the patch that gives `kept` the details of `others`. */
export function mergePatch(kept: Card, others: Card[]): Patch {
  const { updated: _, ...patch } = difference({ ...kept }, { ...others.reduce(merged, kept) });
  return patch;
}

/** Returns the members of a group with `kept` in the place of `others`. */
export function membersAfterMerge(group: Card, kept: Card, others: Card[]): Keyed<boolean> {
  const uids = Object.keys(group.members ?? {}).map((uid) =>
    others.some((other) => other.uid === uid) ? (kept.uid ?? uid) : uid,
  );
  return Object.fromEntries(uids.map((uid) => [uid, true]));
}
