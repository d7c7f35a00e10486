// Finds the recipients that match typed text: colleagues, contacts, and people whom the user has written to.
import { searchForm } from "../../shared/search-form";
import type { Card } from "../contacts/cards";
import { accountOf } from "../inbox/data/account";
import { calls, from, type Got, ownAccount } from "../jmap/client";
import { orStoredAfter } from "../offline/stalled";
import { reachable } from "../shell/state";
import { distinct, isAddress } from "./addresses";
import { type Field, FIELDS } from "./draft";
import type { Address } from "./open";
import { foldersOf } from "./writing";

/** The number of matching sent messages, newest first, whose recipients are considered. */
const SENT_MESSAGES = 50;
/** Milliseconds after which the stored contacts are used. They lack the recipients of sent mail. */
const STORED_TIMEOUT = 1500;

/** A personal group has members and a description instead of an address. */
export type Suggestion = Address & { members?: Address[]; detail?: string };
type Matches = [colleagues: Address[], cards: Card[], sent: Address[]];

/** Returns no records if the request fails, so that the other sources still contribute. */
function search<T>(type: string, query: object, properties: string[], signal: AbortSignal): Promise<T[]> {
  return calls<[unknown, Got<T>]>([[`${type}/query`, { ...query }], [`${type}/get`, { "#ids": from(0, `${type}/query`, "/ids"), properties }]], { signal })
    .then(([, { list }]) => list, () => []);
}

const wordsOf = (text: string): string[] => searchForm(text).match(/[\p{L}\p{M}\p{N}]+/gu) ?? [];

/** Returns a matching recipient once for each message. The Sent folder also has the messages of the user's other clients. */
async function sentRecipients(text: string, signal: AbortSignal): Promise<Address[]> {
  const typed = wordsOf(text);
  const inMailbox = accountOf().folder("sent")?.id ?? (await foldersOf(ownAccount()).catch(() => undefined))?.sent;
  if (!inMailbox || typed.length === 0) return [];
  const filter = { operator: "AND", conditions: [{ inMailbox }, { operator: "OR", conditions: FIELDS.map((field) => ({ [field]: text })) }] };
  const query = { filter, sort: [{ property: "receivedAt", isAscending: false }], limit: SENT_MESSAGES };
  const messages = await search<Record<Field, Address[] | null>>("Email", query, FIELDS, signal);
  return messages.flatMap((message) => FIELDS.flatMap((field) => message[field] ?? [])).filter(({ name, email }) => {
    const words = wordsOf(`${name ?? ""} ${email}`);
    return isAddress(email) && typed.every((prefix) => words.some((word) => word.startsWith(prefix)));
  });
}

/** The preferred address comes first. */
const addressesOf = ({ name, emails }: Card): Address[] =>
  Object.values(emails ?? {}).sort((a, b) => (a.pref ?? 101) - (b.pref ?? 101)).map(({ address }) => ({ name: name?.full ?? name?.components?.map(({ value }) => value).join(" "), email: address }));

/** The stored contacts include the company's address book. */
async function storedMatches(text: string): Promise<Matches | undefined> {
  // With a static import, the editor's script would list every file that this search needs.
  const stored = await import("../offline/stored-contacts").catch(() => undefined);
  const cards = (await stored?.searchStoredCards(ownAccount(), text))?.value;
  return cards?.length ? [[], cards, []] : undefined;
}

async function groupsAmong(cards: Card[]): Promise<Suggestion[]> {
  if (!cards.some(({ kind }) => kind === "group")) return [];
  const groups = await import("../contacts/group-recipients").then(({ groupOffers }) => groupOffers(cards), () => []);
  return groups.map((group) => ({ ...group, email: "" }));
}

/** Those whose name or address begins with the text come first, and among them those written to most often. */
export async function suggestions(text: string, limit: number, signal: AbortSignal): Promise<Suggestion[]> {
  const query = { filter: { text }, limit };
  const request: Promise<Matches> = Promise.all([
    search<Address>("Principal", query, ["name", "email"], signal), search<Card>("ContactCard", query, ["name", "emails", "kind", "members"], signal), sentRecipients(text, signal),
  ]);
  const response = request.then(async (matches) => (!reachable.get() && (await storedMatches(text))) || matches);
  const [people, cards, sent] = await orStoredAfter(STORED_TIMEOUT, response, () => storedMatches(text));
  const counts = new Map<string, number>();
  for (const { email } of sent) counts.set(email.toLowerCase(), (counts.get(email.toLowerCase()) ?? 0) + 1);
  const count = ({ email }: Address): number => counts.get(email.toLowerCase()) ?? 0;
  const begins = ({ name, email }: Address): number => Number(searchForm(` ${name ?? ""} ${email}`).includes(` ${searchForm(text)}`));
  const all = [...people, ...cards.flatMap(addressesOf), ...sent.filter(({ name }) => name), ...sent].filter(({ email }) => email);
  return [...(await groupsAmong(cards)), ...distinct(all).map(({ name, email }) => ({ name, email }))].sort((one, other) => begins(other) - begins(one) || count(other) - count(one));
}
