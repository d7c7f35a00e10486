import { type CSSProperties, type DragEvent, type KeyboardEvent, lazy, type MouseEvent, useEffect, useLayoutEffect, useRef, useState } from "react";

import { t } from "../../../shared/language";
import { complain } from "../../notices";
import { usePreferences } from "../../preferences";
import { Icon } from "../../shell/icon";
import { popup } from "../../shell/state";
import { toggleStar } from "../actions";
import { dragged } from "../asking";
import type { Commands } from "../commands";
import type { Listing, Row } from "../data/listing";
import { caughtUp } from "../data/queue";
import { Optional } from "../reading/optional";
import { useSnippets } from "../search/snippets";
import type { Choice } from "./choice";
import { useDateGroups } from "./date-groups";
import { openMenu, pointBelow } from "./open-menu";
import { factsOf, rowId, RowView } from "./row";
import { HEADING, useScroll } from "./scroll";

const RowSwipe = lazy(() => import("./swipe"));
const HAS_TOUCH = navigator.maxTouchPoints > 0;

/** Rows that are drawn beyond each edge. */
const BEYOND = 4;
/** A row has three lines, or two if it is compact, or one in a wide list. */
const ROW_HEIGHTS = { narrow: { normal: 68, compact: 46 }, wide: { normal: 42, compact: 32 } };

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
  const isFolder = !!listing.source.folder && !listing.source.isFiltered;
  return <div className="shell-empty" role="status"><Icon name={isFolder ? "inbox" : "search"} size={56} /><p>{isFolder ? t("This folder is empty.") : t("No results.")}</p></div>;
}

interface Props { listing: Listing; label: string; choice: Choice; commands: Commands; commandsFor: (row: Row) => Commands; openKey: string | undefined; isWide: boolean }

export function List({ listing, label, choice, commands, commandsFor, openKey, isWide }: Props) {
  const { total } = listing;
  const { compactRows } = usePreferences();
  const rowHeight = ROW_HEIGHTS[isWide ? "wide" : "narrow"][compactRows ? "compact" : "normal"];
  const groups = useDateGroups(listing);
  const scroll = useScroll(total, rowHeight, groups.map(({ index }) => index));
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

  // The row of an open context menu is outlined, because it may be neither open nor selected.
  const [menuKey, setMenuKey] = useState<string>();
  useEffect(() => popup.subscribe(() => popup.get() || setMenuKey(undefined)), []);

  const indexAt = ({ target }: MouseEvent | DragEvent) => Number((target as Element).closest<HTMLElement>("[data-index]")?.dataset.index);
  const onClick = (event: MouseEvent) => {
    const index = indexAt(event);
    const row = listing.at(index);
    const part = (event.target as Element).closest<HTMLElement>("[data-do]")?.dataset.do;
    if (!row?.email) return;
    scroll.element.current!.focus({ preventScroll: true });
    if (part === "star") void toggleStar(row.account, row.emails);
    else if (part === "archive" || part === "remove" || part === "read" || part === "unread") commandsFor(row)[part]?.();
    else if (part === "tick" || event.shiftKey) choice.toggle(index, event.shiftKey).catch(complain);
    else if (event.ctrlKey || event.metaKey) choice.extend(index);
    else commands.open(index);
  };
  const showInWindow = (index: number, click?: MouseEvent) => openMenu(({ openRowInWindow }) => openRowInWindow(listing.at(index), click));
  const onContextMenu = (event: MouseEvent) => {
    // The Menu key and Shift+F10 send the event to the list itself.
    const isKeyboard = event.target === event.currentTarget && event.button !== 2;
    const row = listing.at(isKeyboard ? choice.index : indexAt(event));
    const email = row?.email;
    if (!email) return;
    event.preventDefault();
    const at = isKeyboard ? pointBelow(document.getElementById(rowId(choice.index)) ?? event.currentTarget) : { x: event.clientX, y: event.clientY };
    const isSelection = choice.count > 0 && (isKeyboard || choice.isTicked(row));
    const message = isSelection && (choice.count > 1 || !choice.isTicked(row)) ? undefined : { account: row.account, email };
    setMenuKey(isSelection ? undefined : row.key);
    openMenu(({ showActions }) => showActions(at, isSelection ? commands : commandsFor(row), message));
  };
  const onDragStart = (event: DragEvent) => {
    const row = listing.at(indexAt(event));
    if (!row?.email) return event.preventDefault();
    const [target, other] = choice.isTicked(row) ? choice.targets() : [{ account: row.account, emails: row.emails }];
    // Messages are moved from one mailbox at a time.
    if (other) return event.preventDefault();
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
    else if (event.key === "Enter" && event.shiftKey) showInWindow(index);
    else if (event.key === "Enter") commands.open(index);
    else if (event.key === " ") choice.toggle(index, event.shiftKey).catch(complain);
    else if (event.key === "a" && (event.ctrlKey || event.metaKey)) choice.tickAll();
    else return;
    event.preventDefault();
  };

  const commandsAt = (index: number) => {
    const row = listing.at(index);
    return row?.email && commandsFor(row);
  };

  const grid = total > 0 && {
    role: "grid", "aria-rowcount": total, "aria-multiselectable": true,
    "aria-activedescendant": drawn.some(({ index }) => index === choice.index) ? rowId(choice.index) : undefined,
  };
  return (
    <div ref={scroll.element} className="mail-rows" role="group" aria-label={label} tabIndex={0} {...grid} onScroll={scroll.onScroll} onScrollEnd={scroll.onScrollEnd}
      data-lines={isWide ? 1 : compactRows ? 2 : 3} data-selecting={choice.count > 0 || undefined} style={{ "--mail-row-height": `${rowHeight}px` } as CSSProperties}
      onClick={onClick} onDoubleClick={(event) => showInWindow(indexAt(event), event)} onContextMenu={onContextMenu} onKeyDown={onKeyDown} onDragStart={onDragStart} onDragEnd={() => dragged.set(undefined)}>
      {total === 0 ? <Nothing listing={listing} /> : (
        <div role="rowgroup" style={{ height: scroll.height }}>
          {groups.filter(({ index }) => index >= from && index < from + drawn.length).map(({ index, title }) => (
            <div key={index} className="mail-date-group" aria-hidden style={{ top: scroll.offsetOf(index) - HEADING, height: HEADING }}>{title}</div>
          ))}
          {drawn.map(({ index, row }) => (
            <RowView key={row?.key ?? index} {...(row && factsOf(listing, row))} index={index} top={scroll.offsetOf(index)} snippet={row && snippets.get(row.id)}
              isTicked={!!row && choice.isTicked(row)} isCursor={index === choice.index} isOpen={!!row && row.key === openKey} hasMenu={!!row && row.key === menuKey} />
          ))}
          {HAS_TOUCH && choice.count === 0 && <Optional><RowSwipe commandsAt={commandsAt} /></Optional>}
        </div>
      )}
    </div>
  );
}
