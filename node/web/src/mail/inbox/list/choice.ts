// Which row the keys act on, and which rows are ticked.
import { useState } from "react";

import type { Target } from "../actions";
import type { Listing, Row } from "../data/listing";

interface Ticks {
  /** The whole list is ticked, and `rows` are the exceptions. */
  all: boolean;
  /** For the key of each row one of its messages. */
  rows: Map<string, string>;
}

interface State { listing: Listing; cursor: { index: number; key?: string; moves: number }; ticks: Ticks; anchor?: number }

const NONE: Ticks = { all: false, rows: new Map() };

export type Choice = ReturnType<typeof useChoice>;

export function useChoice(listing: Listing, openKey: string | undefined) {
  const fresh: State = { listing, cursor: { index: 0, moves: 0 }, ticks: NONE };
  const [stored, store] = useState(fresh);
  const { cursor, ticks, anchor } = stored.listing === listing ? stored : fresh;
  const update = (change: (state: State) => Partial<State>) => store((before) => {
    const state = before.listing === listing ? before : fresh;
    return { ...state, ...change(state) };
  });
  // it stays with its row when others come and go; when its own goes, the next one moves up
  const index = listing.indexOf(openKey) ?? listing.indexOf(cursor.key) ?? Math.max(0, Math.min(cursor.index, listing.total - 1));
  const rows = [...ticks.rows.values()].flatMap((id) => listing.rowOf(id) ?? []);
  const count = ticks.all ? listing.total - rows.length : rows.length;

  const tick = (some: Row[], on: boolean, at: number) => update(({ ticks, cursor }) => {
    const next = new Map(ticks.rows);
    for (const { key, id } of some) {
      if (on === ticks.all) next.delete(key);
      else next.set(key, id);
    }
    return { ticks: { all: ticks.all, rows: next }, anchor: at, cursor: { ...cursor, index: at, key: listing.at(at)?.key } };
  });
  const isTicked = (row: Row) => ticks.all !== ticks.rows.has(row.key);
  const targetIn = (part: Listing): Target => {
    const { account } = part;
    const listed = rows.filter((row) => row.account === account).flatMap(({ emails }) => emails);
    if (!ticks.all) return { account, emails: listed };
    const except = new Set(listed.map(({ id }) => id));
    const isAllHere = part.rows.length === part.total && part.rows.every(({ id }) => account.isWhole(id));
    return isAllHere ? { account, emails: part.rows.flatMap(({ emails }) => emails).filter(({ id }) => !except.has(id)) } : { account, listing: part, except };
  };

  return {
    index, count, isTicked, isAll: ticks.all && rows.length === 0,
    /** Grows when the row is to be brought into sight. */
    moves: cursor.moves,
    moveTo(wanted: number, reveal = true) {
      const index = Math.max(0, Math.min(wanted, listing.total - 1));
      update(({ cursor }) => ({ cursor: { index, key: listing.at(index)?.key, moves: cursor.moves + Number(reveal) } }));
    },
    /** `stretch`: all rows since the one that was ticked last, or else since the open or current row. */
    async toggle(at: number, stretch = false) {
      const row = listing.at(at);
      if (!row?.email) return;
      if (!stretch) return tick([row], !isTicked(row), at);
      const from = count > 0 || !openKey ? (anchor ?? index) : index;
      const between = () => listing.rows.slice(Math.max(0, Math.min(at, from) - listing.position), Math.max(at, from) + 1 - listing.position);
      await listing.loadHeaders(between().map(({ id }) => id));
      tick(between(), true, at);
    },
    /** Handles Ctrl-click. The open row looks selected, so a new selection includes it. */
    extend(at: number) {
      const row = listing.at(at);
      const open = count === 0 && listing.indexOf(openKey) !== undefined ? listing.at(index) : undefined;
      if (row) tick(open ? [open, row] : [row], !isTicked(row), at);
    },
    tickAll: () => update(() => ({ ticks: { all: true, rows: new Map() } })),
    clear: () => update(() => ({ ticks: NONE, anchor: undefined })),
    /** What is ticked, for each mailbox. */
    targets: (): Target[] => (count === 0 ? [] : listing.parts.map(targetIn).filter((target) => !("emails" in target) || target.emails.length > 0)),
  };
}
