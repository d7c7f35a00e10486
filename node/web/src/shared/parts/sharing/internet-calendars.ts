// The Internet calendars of a mailbox, for webmail and the admin console.
import { useQuery, type UseQueryResult } from "@tanstack/react-query";

import { request, type Schemas } from "../../api/client";
import { when } from "../../format";
import { plural, said, t } from "../../language";
import type { Home } from "./home";

export type InternetCalendar = Schemas["InternetCalendarView"];

/** The server refreshes calendars in the background, and announces only changed events. */
const POLL_INTERVAL = 600_000;

const pathOf = (home: Home): string => `${home}/internet-calendars`;

export const listKey = (home: Home): string[] => ["internet-calendars", home];

export function useInternetCalendars(home: Home): UseQueryResult<InternetCalendar[]> {
  return useQuery({
    queryKey: listKey(home),
    queryFn: () => request<InternetCalendar[]>("get", pathOf(home)),
    staleTime: 0,
    refetchInterval: POLL_INTERVAL,
  });
}

export const subscribe = (home: Home, input: Schemas["InternetCalendarInput"]): Promise<unknown> =>
  request("post", pathOf(home), input);

export const refreshNow = (home: Home, id: string): Promise<unknown> =>
  request("post", `${pathOf(home)}/${id}/refresh`);

export const unsubscribe = (home: Home, id: string): Promise<unknown> =>
  request("delete", `${pathOf(home)}/${id}`);

export function lastRefresh({ refreshed }: InternetCalendar): string {
  return refreshed ? when(refreshed) : t("Never");
}

/** Returns the reason why the calendar is outdated or incomplete, if it is. */
export function problemOf({ error, skipped }: InternetCalendar): string | undefined {
  if (error) return said(error);
  if (skipped === 0) return undefined;
  return plural(
    skipped,
    "{n} entry was left out, because it is not a readable event.",
    "{n} entries were left out, because they are not readable events.",
  );
}
