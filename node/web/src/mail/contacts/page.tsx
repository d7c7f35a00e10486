import "./contacts.css";

import { Button } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { useQuery } from "@tanstack/react-query";
import { lazy, Suspense, useEffect, useState } from "react";

import { t } from "../../shared/language";
import { type Folder, useFolders } from "../groupware/folders";
import { focusSearch, Frame, Search } from "../groupware/frame";
import { AskToRemove, Failure, Nothing, usePath, usePhone } from "../groupware/parts";
import { changing, destroy, FRESH, getOne, useFresh } from "../groupware/records";
import { withStored, WORKS_OFFLINE } from "../offline/fallback";
import { storedCard } from "../offline/stored-contacts";
import { StoredNotice } from "../offline/stored-notice";
import { Recoverable } from "../recoverable";
import { Tool } from "../shell/icon";
import { useKeys } from "../shell/keys";
import { CardView } from "./card";
import { CARD, type Card, nameOfCard } from "./cards";
import { CardEditor } from "./editor";
import { CardList } from "./list";
import { GroupsLeft } from "./memberships";

const MergeDialog = lazy(() => import("./duplicates").then((module) => ({ default: module.MergeDialog })));

type Open = { what: "editor"; card: Partial<Card>; book: Folder } | { what: "remove" | "merge"; card: Card; book: Folder };

export default function ContactsPage() {
  const [[key, id], go] = usePath("contacts");
  const { folders: books, error, refetch } = useFolders("AddressBook");
  const book = books?.find((one) => one.key === key) ?? books?.[0];
  const [typed, setTyped] = useState("");
  const [settled] = useDebouncedValue(typed.trim(), 150);
  const text = typed && settled;
  const chosen = useQuery({
    queryKey: [CARD, "one", book?.accountId, id], enabled: !!book && !!id, ...FRESH, ...WORKS_OFFLINE,
    queryFn: ({ queryKey }) => withStored(queryKey, getOne<Card>(CARD, book!.accountId, id!), () => storedCard(book!.accountId, id!)),
  });
  useFresh(CARD);
  const card = chosen.data;
  const home = books?.find((one) => one.accountId === book?.accountId && card?.addressBookIds?.[one.id]);
  const [open, setOpen] = useState<Open>();
  const close = () => setOpen(undefined);
  const isPhone = usePhone();
  // on a phone the list, which had the focus, has given way to the card
  useEffect(() => void (isPhone && document.getElementById("con-name")?.focus()), [isPhone, card?.id]);

  const target = book?.mayWrite ? book : books?.find((one) => one.mayWrite);
  const add = (fresh: Partial<Card>) => target && setOpen({ what: "editor", card: fresh, book: target });
  const addPerson = () => add({ kind: "individual", emails: { first: { address: "", contexts: { work: true } } }, phones: { first: { number: "", features: { mobile: true } } } });
  useKeys({ n: addPerson, "/": focusSearch });
  const choose = (to: string) => go([book!.key, to]);
  const remove = async ({ accountId }: Folder, gone: Card) => {
    await changing(CARD, async () => { await destroy(CARD, accountId, gone.id); go([book!.key], true); });
  };
  const bar = (
    <>
      {id && <Tool icon="back" className="gw-back" label={t("Back to the list")} onClick={() => go([book!.key])} />}
      <h1><bdi>{book?.label ?? t("Contacts")}</bdi></h1>
      {target && <Button variant="default" px="sm" onClick={() => add({ kind: "group" })}>{t("New group")}</Button>}
      <Search label={t("Search contacts")} value={typed} onChange={(next) => { setTyped(next); if (isPhone && id) go([book!.key]); }} />
    </>
  );
  return (
    <Frame type="AddressBook" folders={books} choice={{ key: book?.key, choose: (to) => { setTyped(""); go([to]); } }} add={target && { label: t("New contact"), run: addPerson }} bar={bar}>
      <StoredNotice type={CARD} />
      <Failure error={error} again={refetch} />
      {book && (
        <div className="gw-panes" data-open={id}>
          <CardList key={`${book.key} ${text}`} book={book} text={text} chosen={id} onChoose={choose} />
          <div>
            <Failure error={chosen.error} />
            {!id && <Nothing title={t("Select a contact.")} />}
            {card && !chosen.error && (
              <div className="gw-scroll">
                <CardView accountId={book.accountId} card={card} onChoose={choose}
                  onEdit={home?.mayWrite ? () => setOpen({ what: "editor", card, book: home }) : undefined}
                  onMerge={home?.mayWrite && card.kind !== "group" ? () => setOpen({ what: "merge", card, book: home }) : undefined}
                  onRemove={home?.mayWrite ? () => setOpen({ what: "remove", card, book: home }) : undefined} />
              </div>
            )}
          </div>
        </div>
      )}
      {open?.what === "editor" && <CardEditor card={open.card} book={open.book} books={books ?? []} onClose={close} onSaved={(to, saved) => { close(); go([to.key, saved]); }} />}
      {open?.what === "merge" && (
        <Suspense><MergeDialog accountId={open.book.accountId} card={open.card} onClose={close} onMerged={(kept) => { close(); go([book!.key, kept.id], true); }} /></Suspense>
      )}
      {open?.what === "remove" && (
        <AskToRemove title={t("Delete “{name}”?", { name: nameOfCard(open.card) })} remove={() => remove(open.book, open.card)} onClose={close}>
          {open.card.kind === "group" && t("Its members remain in your contacts.")} <GroupsLeft accountId={open.book.accountId} card={open.card} /> <Recoverable accountId={open.book.accountId} />
        </AskToRemove>
      )}
    </Frame>
  );
}
