import { type DragEvent, type KeyboardEvent, type MouseEvent, useEffect, useLayoutEffect, useRef } from "react";

import { t } from "../../../shared/language";
import { complain } from "../../notices";
import { Icon } from "../../shell/icon";
import { toggleStar } from "../actions";
import { dragged } from "../asking";
import type { Commands } from "../commands";
import type { Listing } from "../data/listing";
import { caughtUp } from "../data/queue";
import { useSnippets } from "../search/snippets";
import type { Choice } from "./choice";
import { factsOf, rowId, RowView } from "./row";
import { useScroll } from "./scroll";

/** Rows that are drawn beyond each edge. */
const BEYOND = 4;

function Nothing({ listing }: { listing: Listing }) {
  if (listing.error && !listing.window) {
    const isMissing = listing.source.folder && listing.account.folders && !listing.account.folder(listing.source.folder);
    return (
      <div className="shell-empty" role="alert">
        <p>{isMissing ? t("This folder does not exist.") : (listing.error as Error).message}</p>
        <button type="button" className="shell-button" onClick={() => void listing.look()}>{t("Try again")}</button>
      </div>
    );
  }
  if (!listing.window) return <div className="shell-empty" role="status" aria-label={t("Loading")} />;
  const isFolder = !!listing.source.folder;
  return <div className="shell-empty" role="status"><Icon name={isFolder ? "inbox" : "search"} size={56} /><p>{isFolder ? t("This folder is empty.") : t("No results.")}</p></div>;
}

interface Props { listing: Listing; label: string; choice: Choice; commands: Commands; openKey: string | undefined }

export function List({ listing, label, choice, commands, openKey }: Props) {
  const { total } = listing;
  const scroll = useScroll(total);
  const { first, last } = scroll;
  const news = caughtUp.use();
  useEffect(() => void listing.look({ first, last }), [listing, first, last, total, news]);
  useLayoutEffect(() => {
    if (choice.moves > 0) scroll.reveal(choice.index);
  }, [choice.moves]);

  // mail that comes or goes further up does not move what one is looking at
  const topRow = useRef<{ key?: string; index: number }>({ index: 0 });
  useLayoutEffect(() => {
    const { key, index } = topRow.current;
    const shift = (listing.indexOf(key) ?? index) - index;
    topRow.current = { key: scroll.top > 0 ? listing.at(first + shift)?.key : undefined, index: first + shift };
    if (shift !== 0) scroll.scrollBy(shift);
  });

  const from = Math.max(0, first - BEYOND);
  const drawn = Array.from({ length: Math.max(0, Math.min(total, last + 1 + BEYOND) - from) }, (_, at) => ({ index: from + at, row: listing.at(from + at) }));
  const snippets = useSnippets(listing, drawn.flatMap(({ row }) => row?.id ?? []));

  const indexAt = ({ target }: MouseEvent | DragEvent) => Number((target as Element).closest<HTMLElement>("[data-index]")?.dataset.index);
  const onClick = (event: MouseEvent) => {
    const index = indexAt(event);
    const row = listing.at(index);
    const part = (event.target as Element).closest<HTMLElement>("[data-do]")?.dataset.do;
    if (!row?.email) return;
    scroll.element.current!.focus({ preventScroll: true });
    if (part === "star") void toggleStar(listing.account, row.emails);
    else if (part === "tick" || event.shiftKey || event.ctrlKey || event.metaKey) choice.toggle(index, event.shiftKey).catch(complain);
    else commands.open(index);
  };
  const onDragStart = (event: DragEvent) => {
    const row = listing.at(indexAt(event));
    if (!row?.email) return event.preventDefault();
    const target = (choice.isTicked(row) && choice.target()) || { account: listing.account, emails: row.emails };
    event.dataTransfer.setData("application/x-posthouse-mail", row.id);
    event.dataTransfer.effectAllowed = "move";
    dragged.set({ target, drop: (folder, account) => commands.moveTo(target, folder, account) });
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const page = Math.max(1, last - first - 1);
    const { index } = choice;
    const to = { ArrowDown: index + 1, ArrowUp: index - 1, PageDown: index + page, PageUp: index - page, Home: 0, End: total - 1 }[event.key];
    if (event.altKey || total === 0) return;
    if (to !== undefined) commands.step(to, false);
    else if (event.key === "Enter") commands.open(index);
    else if (event.key === " ") choice.toggle(index, event.shiftKey).catch(complain);
    else if (event.key === "a" && (event.ctrlKey || event.metaKey)) choice.tickAll();
    else return;
    event.preventDefault();
  };

  const grid = total > 0 && {
    role: "grid", "aria-rowcount": total, "aria-multiselectable": true,
    "aria-activedescendant": drawn.some(({ index }) => index === choice.index) ? rowId(choice.index) : undefined,
  };
  return (
    <div ref={scroll.element} className="mail-rows" role="group" aria-label={label} tabIndex={0} {...grid} onScroll={scroll.onScroll} onScrollEnd={scroll.onScrollEnd}
      onClick={onClick} onKeyDown={onKeyDown} onDragStart={onDragStart} onDragEnd={() => dragged.set(undefined)}>
      {total === 0 ? <Nothing listing={listing} /> : (
        <div role="rowgroup" style={{ height: scroll.height }}>
          {drawn.map(({ index, row }) => (
            <RowView key={row?.key ?? index} {...(row && factsOf(listing, row))} index={index} top={scroll.offsetOf(index)} snippet={row && snippets.get(row.id)}
              isTicked={!!row && choice.isTicked(row)} isCursor={index === choice.index} isOpen={!!row && row.key === openKey} />
          ))}
        </div>
      )}
    </div>
  );
}
