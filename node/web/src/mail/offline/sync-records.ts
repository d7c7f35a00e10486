// Copies the calendars and the contacts into the browser. Data that the user may no longer read is
// removed before anything is added, so that a lost connection cannot leave it behind.
import { datesBetween, EVENT, fetchIdentities } from "../calendar/events";
import { today } from "../calendar/time";
import { identities } from "../compose/writers";
import { CARD, type Card } from "../contacts/cards";
import { foldersOf, type FolderType } from "../groupware/folders";
import { fetchNames } from "../groupware/owners";
import { findAll, findPage } from "../groupware/records";
import { ask, call, type Got } from "../jmap/client";
import { accountsWith, type JmapSession } from "../jmap/session";
import { queries } from "../queries";
import { SESSION_RECORD, skipRefused } from "./fallback";
import { monthsAround, rangeOf, withViewed } from "./months";
import { deleteRecord, pruneRecords, readRecord, writeRecord } from "./record-store";
import { cardsKey } from "./stored-contacts";
import { type Calendar, eventsKey, viewedMonths } from "./stored-events";

type Book = { accountId: string; id: string };

/** An unchanged record is rewritten only this often, to update the time that the user sees. */
const CONFIRM_AFTER = 10 * 60_000;
/** A larger address book is not stored. */
const MAX_CARDS = 5000;
/** Everything that is displayed, except photos, which are large. */
const CARD_PROPERTIES = (
  "uid kind addressBookIds name nicknames organizations titles emails phones addresses " +
  "anniversaries links notes members"
).split(" ");

const accountsOf = (folders: Book[]): string[] => [
  ...new Set(folders.map(({ accountId }) => accountId)),
];

const stateOf = async (type: string, accountId: string): Promise<string> =>
  (await call<Got<unknown>>(`${type}/get`, { accountId, ids: [] })).state;

/** Returns whether the records have this state. If so, they are marked as current. */
async function confirmRecords(keys: string[], state: string): Promise<boolean> {
  const records = await Promise.all(keys.map((key) => readRecord(key)));
  if (!records.every((record) => record?.state === state)) return false;
  for (const [index, record] of records.entries()) {
    if (Date.now() - record!.savedAt > CONFIRM_AFTER)
      await writeRecord(keys[index], record!.value, state);
  }
  return true;
}

async function storeFolders(type: FolderType, accounts: string[]): ReturnType<typeof foldersOf> {
  const folders = await foldersOf(queries, type, accounts);
  await writeRecord(`folders/${type}`, folders);
  return folders;
}

async function wantedMonths(): Promise<string[]> {
  const stored = await readRecord<string[]>("viewed-months");
  const viewed = withViewed(stored?.value ?? [], viewedMonths.get());
  await writeRecord("viewed-months", viewed);
  return [...new Set([...monthsAround(today("UTC")), ...viewed])];
}

/** `calendars` belong to the account. */
async function storeEvents(
  accountId: string,
  calendars: Calendar[],
  months: string[],
): Promise<void> {
  const state = await stateOf(EVENT, accountId);
  const filter = { inCalendars: calendars.map(({ id }) => id) };
  for (const month of months) {
    const keys = calendars.map((calendar) => eventsKey(calendar, month));
    if (await confirmRecords(keys, state)) continue;
    const { first, end } = rangeOf(month);
    const range = [first.toPlainDateTime(), end.toPlainDateTime()] as const;
    const events = await datesBetween(accountId, ...range, "Etc/UTC", filter);
    for (const [index, { id }] of calendars.entries()) {
      const own = events.filter(({ calendarIds }) => calendarIds[id]);
      await writeRecord(keys[index], own, state);
    }
  }
  await writeRecord(`identities/${accountId}`, await fetchIdentities(accountId));
}

async function storeCards({ accountId, id }: Book): Promise<void> {
  const key = cardsKey(accountId, id);
  const state = await stateOf(CARD, accountId);
  if (await confirmRecords([key], state)) return;
  const filter = { inAddressBook: id };
  const { total } = await findPage(CARD, accountId, { filter, limit: 1 }, { properties: ["id"] });
  if (total > MAX_CARDS) return deleteRecord(key);
  const cards = await findAll<Card>(CARD, accountId, { filter }, { properties: CARD_PROPERTIES });
  await writeRecord(key, cards, state);
}

export async function syncRecords(): Promise<void> {
  // The cached session may predate the end of a share.
  const session = (await (await ask("/jmap/session")).json()) as JmapSession;
  await writeRecord(SESSION_RECORD, session);

  // The editor stores the sender addresses, but it may first be opened on a stalled connection.
  await identities();

  const allCalendars = await storeFolders("Calendar", accountsWith(session, "calendars"));
  const calendars = allCalendars.filter(({ isVisible }) => isVisible !== false);
  const months = await wantedMonths();
  const eventKeys = calendars.flatMap((one) => months.map((month) => eventsKey(one, month)));
  const identityKeys = accountsOf(calendars).map((id) => `identities/${id}`);
  await pruneRecords("events/", eventKeys);
  await pruneRecords("identities/", identityKeys);

  const books = await storeFolders("AddressBook", accountsWith(session, "contacts"));
  const cardKeys = books.map(({ accountId, id }) => cardsKey(accountId, id));
  await pruneRecords("cards/", cardKeys);
  await writeRecord("owner-names", await fetchNames(accountsOf([...allCalendars, ...books])));

  // An account that the server refuses must not keep the others from being stored.
  for (const accountId of accountsOf(calendars)) {
    const own = calendars.filter((calendar) => calendar.accountId === accountId);
    await storeEvents(accountId, own, months).catch(skipRefused);
  }
  for (const book of books) await storeCards(book).catch(skipRefused);
}
