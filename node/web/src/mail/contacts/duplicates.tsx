// Shows contacts that may be the same person, and merges those that the user selects.
import { Button, Checkbox, Group, Loader, Stack, Text } from "@mantine/core";
import { useQuery, type UseQueryResult } from "@tanstack/react-query";
import { type ReactElement, useMemo, useState } from "react";

import { t } from "../../shared/language";
import { Finder, type Found } from "../groupware/finder";
import { type Folder, useFolders } from "../groupware/folders";
import { Dialog, Failure, useAction } from "../groupware/parts";
import { changing, findAll, FRESH, hasWords } from "../groupware/records";
import { call, type Got, set } from "../jmap/client";
import { updateStored } from "../jmap/stored";
import { notify } from "../notices";
import { Recoverable } from "../recoverable";
import { addressesOf, all, BRIEF, CARD, type Card, companyOf, nameOfCard } from "./cards";
import { groupsOf } from "./memberships";
import { duplicateSets, membersAfterMerge, mergePatch } from "./merging";

const SETS_AT_ONCE = 20;
const MAX_SUGGESTIONS = 8;

/** A contact with the name of its address book. */
type Listed = Card & { bookTitle?: string };

/** The others are deleted last, so that a merge that fails loses nothing and can be repeated. */
async function merge(accountId: string, kept: Card, otherIds: string[]): Promise<void> {
  const { list: others } = await call<Got<Card>>(`${CARD}/get`, { accountId, ids: otherIds });
  await updateStored(CARD, accountId, kept.id, (stored: Card) => mergePatch(stored, others));
  for (const other of others) {
    for (const { id } of await groupsOf(accountId, other)) {
      await updateStored(CARD, accountId, id, (group: Card) => ({
        members: membersAfterMerge(group, kept, others),
      }));
    }
  }
  await set(CARD, { accountId, destroy: others.map(({ id }) => id) });
}

/** Returns the contacts of an account that the user can change, oldest first. */
function useContacts(accountId: string): UseQueryResult<Listed[]> {
  const books = useFolders("AddressBook").folders?.filter(
    (book) => book.accountId === accountId && book.mayWrite,
  );
  const contactsIn = async ({ id, title }: Folder, signal: AbortSignal): Promise<Listed[]> => {
    const get = { properties: [...BRIEF.properties, "phones", "addressBookIds"] };
    const cards = await findAll<Card>(
      CARD,
      accountId,
      { filter: { inAddressBook: id } },
      get,
      signal,
    );
    return cards
      .filter(({ kind }) => kind !== "group")
      .map((card) => ({ ...card, bookTitle: title }));
  };
  return useQuery({
    queryKey: [CARD, "mergeable", books?.map(({ key }) => key)],
    queryFn: async ({ signal }) => {
      const cards: Listed[] = [];
      for (const book of books ?? []) cards.push(...(await contactsIn(book, signal)));
      // The server numbers the items of a mailbox in the order of their creation.
      return cards.sort(
        (one, other) => one.id.length - other.id.length || (one.id < other.id ? -1 : 1),
      );
    },
    enabled: !!books,
    gcTime: 0,
    ...FRESH,
  });
}

const detailsOf = (card: Listed): string =>
  [
    ...addressesOf(card),
    ...all(card.phones).map(({ number }) => number),
    companyOf(card),
    card.bookTitle,
  ]
    .filter(Boolean)
    .join(" · ");

function Explanation({ accountId }: { accountId: string }): ReactElement {
  return (
    <Text size="sm">
      {t(
        "The first selected contact receives the details and group memberships of the others, which are then deleted. Its own photo and birthday are kept.",
      )}{" "}
      <Recoverable accountId={accountId} />
    </Text>
  );
}

interface ChoiceProps {
  accountId: string;
  cards: Listed[];
  onMerged?: (kept: Card) => void;
}

function MergeChoice({ accountId, cards, onMerged }: ChoiceProps): ReactElement {
  const [excluded, setExcluded] = useState<string[]>([]);
  const action = useAction();
  const [kept, ...others] = cards.filter(({ id }) => !excluded.includes(id));
  const run = async (): Promise<void> => {
    await changing(CARD, () =>
      merge(
        accountId,
        kept,
        others.map(({ id }) => id),
      ),
    );
    notify({ text: t("Contacts merged.") });
    onMerged?.(kept);
  };
  return (
    <Stack gap="xs" role="group" aria-label={nameOfCard(cards[0])}>
      {cards.map((card) => (
        <Checkbox
          key={card.id}
          label={<bdi>{nameOfCard(card)}</bdi>}
          description={<bdi className="gw-text">{detailsOf(card)}</bdi>}
          checked={!excluded.includes(card.id)}
          onChange={({ target }) =>
            setExcluded(
              target.checked ? excluded.filter((id) => id !== card.id) : [...excluded, card.id],
            )
          }
        />
      ))}
      <Failure error={action.error} />
      <Group justify="flex-end">
        <Button
          size="xs"
          disabled={others.length === 0}
          aria-busy={action.busy}
          onClick={() => action.run(run)}
        >
          {t("Merge|contacts")}
        </Button>
      </Group>
    </Stack>
  );
}

/** Lists the contacts of an address book that have duplicates in any address book of the account. */
export function Duplicates({ book }: { book: Folder }): ReactElement {
  const { data, error, refetch } = useContacts(book.accountId);
  const [shown, setShown] = useState(SETS_AT_ONCE);
  const sets = useMemo(
    () =>
      duplicateSets(data ?? []).filter((cards) =>
        cards.some((card) => card.addressBookIds?.[book.id]),
      ),
    [data, book.id],
  );
  if (error) return <Failure error={error} again={refetch} />;
  if (!data) return <Loader size="sm" />;
  if (sets.length === 0) return <Text size="sm">{t("No duplicates were found.")}</Text>;
  return (
    <Stack>
      <Text fw={600} size="sm">
        {t("Possible duplicates: {n}", { n: sets.length })}
      </Text>
      <Explanation accountId={book.accountId} />
      {sets.slice(0, shown).map((cards) => (
        <MergeChoice key={cards[0].id} accountId={book.accountId} cards={cards} />
      ))}
      {sets.length > shown && (
        <Button variant="default" onClick={() => setShown(shown + SETS_AT_ONCE)}>
          {t("Show more")}
        </Button>
      )}
    </Stack>
  );
}

export function DuplicatesDialog({
  book,
  onClose,
}: {
  book: Folder;
  onClose: () => void;
}): ReactElement {
  return (
    <Dialog title={book.title} onClose={onClose}>
      <Duplicates book={book} />
    </Dialog>
  );
}

interface MergeProps {
  accountId: string;
  card: Card;
  onMerged: (kept: Card) => void;
  onClose: () => void;
}

/** Merges a contact with its likely duplicates, or with any others that the user finds. */
export function MergeDialog({ accountId, card, onMerged, onClose }: MergeProps): ReactElement {
  const { data, error, refetch } = useContacts(accountId);
  const [added, setAdded] = useState<Listed[]>([]);
  const likely = useMemo(
    () => duplicateSets(data ?? []).find((cards) => cards.some(({ id }) => id === card.id)) ?? [],
    [data, card.id],
  );
  const own = data?.find(({ id }) => id === card.id) ?? card;
  const cards = [...new Map([own, ...likely, ...added].map((one) => [one.id, one])).values()];
  const find = async (text: string): Promise<Found<Listed>[]> =>
    (data ?? [])
      .filter((one) => one.id !== card.id && hasWords(text, nameOfCard(one), detailsOf(one)))
      .slice(0, MAX_SUGGESTIONS)
      .map((one) => ({ key: one.id, name: nameOfCard(one), detail: detailsOf(one), value: one }));
  return (
    <Dialog title={t("Merge contacts")} onClose={onClose}>
      <Stack mih="18rem">
        <Explanation accountId={accountId} />
        <Failure error={error} again={refetch} />
        <Finder
          label={t("Merge with")}
          placeholder={t("Name or address")}
          queryKey={[CARD, "merge with", accountId, card.id, data?.length]}
          find={find}
          hint={t("Choose one from the list.")}
          onChoose={(chosen) => setAdded([...added, ...chosen])}
        />
        {data && <MergeChoice accountId={accountId} cards={cards} onMerged={onMerged} />}
      </Stack>
    </Dialog>
  );
}
