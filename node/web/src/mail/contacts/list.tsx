// The cards of a book. Only those in sight are fetched and drawn: the company's may have very many.
import { type QueryKey, useQueries, useQuery } from "@tanstack/react-query";
import { useVirtualizer } from "@tanstack/react-virtual";
import { type KeyboardEvent, useRef, useState } from "react";

import { t } from "../../shared/language";
import type { Folder } from "../groupware/folders";
import { Failure, Nothing } from "../groupware/parts";
import { findPage, FRESH } from "../groupware/records";
import { withStored, WORKS_OFFLINE } from "../offline/fallback";
import { storedPage } from "../offline/stored-contacts";
import { addressesOf, BRIEF, CARD, type Card, companyOf, nameOfCard } from "./cards";
import { Portrait } from "./portrait";

const PAGE = 100;
const ROW = 56;

/** Words are looked for in all books of the account. */
export function CardList({ book, text, chosen, onChoose }: { book: Folder; text: string; chosen?: string; onChoose: (id: string) => void }) {
  const pageOf = (page: number) => ({
    queryKey: [CARD, "page", book.key, text, page],
    queryFn: ({ queryKey, signal }: { queryKey: QueryKey; signal: AbortSignal }) => withStored(queryKey,
      findPage<Card>(CARD, book.accountId, { filter: text ? { text } : { inAddressBook: book.id }, position: page * PAGE, limit: PAGE }, BRIEF, signal),
      () => storedPage(book, text, page * PAGE, PAGE)),
    ...FRESH, ...WORKS_OFFLINE,
  });
  const first = useQuery(pageOf(0));
  const count = first.data?.total ?? 0;
  const scroller = useRef<HTMLDivElement>(null);
  const rows = useVirtualizer({ count, getScrollElement: () => scroller.current, estimateSize: () => ROW, overscan: 8 });
  const items = rows.getVirtualItems();
  const pages = [...new Set(items.map(({ index }) => Math.floor(index / PAGE)))];
  const answers = useQueries({ queries: pages.map(pageOf) });
  const cardAt = (index: number) => answers[pages.indexOf(Math.floor(index / PAGE))]?.data?.list[index % PAGE];
  const [cursor, setCursor] = useState(0);

  const key = (event: KeyboardEvent) => {
    const to = { ArrowDown: cursor + 1, ArrowUp: cursor - 1, PageDown: cursor + 10, PageUp: cursor - 10, Home: 0, End: count - 1 }[event.key];
    if (to !== undefined) {
      const next = Math.max(0, Math.min(count - 1, to));
      setCursor(next);
      rows.scrollToIndex(next);
    } else if (event.key === "Enter" || event.key === " ") {
      const card = cardAt(cursor);
      if (card) onChoose(card.id);
    } else return;
    event.preventDefault();
  };
  const failed = [first, ...answers].find(({ error }) => error);
  return (
    <div className="con-list">
      <Failure error={failed?.error} again={failed?.refetch} />
      {first.data && count === 0 && <Nothing title={text ? t("No contacts match your search.") : t("No contacts yet")} />}
      <div ref={scroller} className="gw-scroll" role="listbox" aria-label={t("Contacts")} tabIndex={0} hidden={count === 0} onKeyDown={key}
        aria-activedescendant={cardAt(cursor) && items.some(({ index }) => index === cursor) ? `con-${cursor}` : undefined}>
        <div role="presentation" style={{ blockSize: rows.getTotalSize() }}>
          {items.map(({ index, start }) => {
            const card = cardAt(index);
            return card && (
              <div key={index} id={`con-${index}`} role="option" className="gw-entry" aria-selected={card.id === chosen} aria-posinset={index + 1} aria-setsize={count}
                data-cursor={index === cursor || undefined} style={{ insetBlockStart: start, blockSize: ROW }} onClick={() => { setCursor(index); onChoose(card.id); }}>
                <Portrait card={card} />
                <div>
                  <b className="gw-cut"><bdi>{nameOfCard(card)}</bdi></b>
                  <span className="gw-cut gw-dim"><bdi>{addressesOf(card)[0] ?? (card.kind === "group" ? t("Group") : companyOf(card))}</bdi></span>
                </div>
              </div>
            );
          })}
        </div>
      </div>
    </div>
  );
}
