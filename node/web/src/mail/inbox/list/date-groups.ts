// Finds the rows above which the list shows a heading such as "Yesterday".
import { useMemo, useRef } from "react";

import { t } from "../../../shared/language";
import { preferences } from "../../preferences";
import type { Listing } from "../data/listing";
import { dayCounter } from "../words";

export interface DateGroup { index: number; title: string }

function titleOf(day: number, today: number): string {
  // Day 0, 1 January 1970, was a Thursday, which is weekday 4.
  const weekStart = today - ((today + 4 - preferences().firstDay) % 7);
  if (day >= today - 1) return day >= today ? t("Today") : t("Yesterday");
  if (day >= weekStart - 7) return day >= weekStart ? t("This week") : t("Last week");
  return t("Older");
}

/** Only some rows of a long list are loaded. A heading among the others is retained, so that the visible rows do not jump. */
function findGroups(listing: Listing, previous: DateGroup[], dayOf: ReturnType<typeof dayCounter>): DateGroup[] {
  const today = dayOf(Date.now());
  const titles = listing.rows.map(({ email }) => email && titleOf(dayOf(email.receivedAt), today));
  // A list that contains only older mail needs no heading.
  const titleAt = (index: number) => (index < 0 ? t("Older") : titles[index - listing.position]);
  const isKnown = (index: number) => !!titleAt(index) && !!titleAt(index - 1);
  const found = titles.flatMap((title, at) => {
    const index = at + listing.position;
    return title && isKnown(index) && title !== titleAt(index - 1) ? [{ index, title }] : [];
  });
  const retained = previous.filter(({ index, title }) => index < listing.total && !isKnown(index) && !found.some((group) => group.title === title));
  return [...found, ...retained];
}

export function useDateGroups(listing: Listing): DateGroup[] {
  const previous = useRef<DateGroup[]>([]);
  const dayOf = useMemo(dayCounter, []);
  const today = dayOf(Date.now());
  return useMemo(() => (listing.source.sort ? [] : (previous.current = findGroups(listing, previous.current, dayOf))), [listing, listing.rows, today]);
}
