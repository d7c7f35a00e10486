// Reads and searches the stored contacts.
import { addressMembers, all, type Card, nameOfCard } from "../contacts/cards";
import { hasWords } from "../groupware/records";
import { readRecord, type StoredRecord } from "./record-store";

type Cards = StoredRecord<Card[]> | undefined;

export const cardsKey = (accountId: string, bookId: string): string =>
  `cards/${accountId}/${bookId}`;

/** Returns the cards in the stored address books of an account. */
async function cardsOfAccount(accountId: string): Promise<Cards> {
  const books = await readRecord<{ accountId: string; id: string }[]>("folders/AddressBook");
  const ids = books?.value.filter((book) => book.accountId === accountId).map(({ id }) => id);
  const records = await Promise.all(
    (ids ?? []).map((id) => readRecord<Card[]>(cardsKey(accountId, id))),
  );
  const stored = records.filter((record) => record !== undefined);
  if (stored.length === 0) return undefined;
  return {
    value: stored.flatMap(({ value }) => value),
    savedAt: Math.min(...stored.map(({ savedAt }) => savedAt)),
  };
}

async function findCards(accountId: string, matches: (card: Card) => boolean): Promise<Cards> {
  const stored = await cardsOfAccount(accountId);
  return stored && { ...stored, value: stored.value.filter(matches) };
}

const searchedTexts = (card: Card): (string | undefined)[] => [
  nameOfCard(card),
  ...all(card.nicknames).map(({ name }) => name),
  ...all(card.organizations).map(({ name }) => name),
  ...all(card.emails).map(({ address }) => address),
  ...all(card.phones).map(({ number }) => number),
  ...all(card.notes).map(({ note }) => note),
];

/** Without the server, only punctuation and prefixes of zeros are ignored: the country is not known. */
function hasNumber(text: string, card: Card): boolean {
  const digits = (number: string) => number.replace("(0)", "").replace(/\D/g, "");
  const wanted = /^[\d\s+()./-]+$/.test(text) ? digits(text).replace(/^0+/, "") : "";
  return wanted !== "" && all(card.phones).some(({ number }) => digits(number).includes(wanted));
}

export const searchStoredCards = (accountId: string, text: string): Promise<Cards> =>
  findCards(accountId, (card) => hasWords(text, ...searchedTexts(card)) || hasNumber(text, card));

export async function storedMembers(accountId: string, group: Partial<Card>): Promise<Cards> {
  const stored = await findCards(accountId, ({ uid }) => !!uid && !!group.members?.[uid]);
  return stored && { ...stored, value: [...addressMembers(group), ...stored.value] };
}

export async function storedCard(
  accountId: string,
  id: string,
): Promise<StoredRecord<Card> | undefined> {
  const found = await findCards(accountId, (card) => card.id === id);
  return found?.value.length ? { ...found, value: found.value[0] } : undefined;
}

/** Returns a page of an address book, or of the search results in all books of its account. */
export async function storedPage(
  { accountId, id }: { accountId: string; id: string },
  text: string,
  position: number,
  limit: number,
): Promise<StoredRecord<{ list: Card[]; count: number; total: number }> | undefined> {
  const stored = await (text
    ? searchStoredCards(accountId, text)
    : readRecord<Card[]>(cardsKey(accountId, id)));
  if (!stored) return undefined;
  const list = stored.value.slice(position, position + limit);
  return { ...stored, value: { list, count: list.length, total: stored.value.length } };
}
