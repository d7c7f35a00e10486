// Shows the free/busy times of selected colleagues and rooms in the calendar. They need not share a calendar for this.
import { useQueries, type UseQueryResult } from "@tanstack/react-query";
import { lazy, type ReactElement, Suspense, useMemo, useState } from "react";

import { t } from "../../shared/language";
import { colours, type Folder } from "../groupware/folders";
import { tinted } from "../groupware/parts";
import { FRESH } from "../groupware/records";
import { WORKS_OFFLINE } from "../offline/fallback";
import { editPreference, usePreferences } from "../preferences";
import { Tool } from "../shell/icon";
import { HoldTyping } from "../shell/typing";
import { type BusyPeriod, busyPeriods, EVENT, show, type Shown } from "./events";
import { showAsOfPeriod } from "./show-as";
import { type Day, localOf, localText } from "./time";

const ColleagueFinder = lazy(() => import("./guests").then((guests) => ({ default: guests.ColleagueFinder })));

export interface Colleague { id: string; name: string }
interface FreeBusy { events: Shown[]; failed: string[]; isLoading: boolean }

/** The first colour is left to the user's own calendar. */
const colourAt = (index: number): string => colours()[1 + (index % 7)][0];
const combine = (results: UseQueryResult<BusyPeriod[]>[]) => results.map(({ data, isError, isLoading }) => ({ data, isError, isLoading }));

function asEvent({ id, name }: Colleague, colour: string, period: BusyPeriod, zone: string): Shown {
  const label = t("Free/busy of {name}", { name });
  const calendar: Folder = { accountId: id, id, key: id, name, title: name, label, owner: name, colour, myRights: {}, isOwn: false, mayRead: false, mayWrite: false, maySetReminders: false };
  const timing = { start: localText(localOf(period.from, "UTC")), duration: `PT${(period.to - period.from) / 1000}S`, timeZone: "Etc/UTC" };
  const shown = show({ id: `${period.status}${period.from}`, accountId: id, calendarIds: {}, showAs: showAsOfPeriod(period.status), ...timing }, calendar, zone);
  return { ...shown, title: name };
}

export function useFreeBusy(days: Day[], zone: string): FreeBusy {
  const { colleagues } = usePreferences();
  const [first, end] = [days[0], days[days.length - 1].add({ days: 1 })];
  const results = useQueries({
    queries: colleagues.map(({ id }) => ({
      queryKey: [EVENT, "colleague", id, first.toString(), end.toString(), zone],
      queryFn: ({ signal }: { signal: AbortSignal }) => busyPeriods(id, first, end, zone, signal),
      // The server sends no push events for calendars that are not shared.
      ...FRESH, ...WORKS_OFFLINE, refetchInterval: 300_000,
    })),
    combine,
  });
  return useMemo(() => ({
    events: colleagues.flatMap((colleague, index) => results[index]?.data?.map((period) => asEvent(colleague, colourAt(index), period, zone)) ?? []),
    failed: colleagues.filter((_, index) => results[index]?.isError).map(({ name }) => name),
    isLoading: results.some(({ isLoading }) => isLoading),
  }), [colleagues, results, zone]);
}

export function Colleagues(): ReactElement {
  const { colleagues } = usePreferences();
  const [isAdding, setAdding] = useState(false);
  const without = (all: Colleague[], id: string): Colleague[] => all.filter((colleague) => colleague.id !== id);
  return (
    <>
      <div className="gw-heading">
        <h2>{t("Colleagues and rooms")}</h2>
        <Tool icon="plus" label={t("Show a colleague’s free/busy times")} aria-expanded={isAdding} onClick={() => setAdding(!isAdding)} />
      </div>
      {isAdding && <Suspense fallback={<HoldTyping />}><ColleagueFinder onChoose={(chosen) => void editPreference("colleagues", (all) => [...without(all, chosen.id), chosen])} /></Suspense>}
      <ul className="gw-folders">
        {colleagues.map(({ id, name }, index) => (
          <li key={id} style={tinted(colourAt(index))}>
            <span className="gw-folder"><span className="gw-dot" /><bdi className="gw-cut">{name}</bdi></span>
            <Tool icon="close" label={t("Remove {name}", { name })} onClick={() => void editPreference("colleagues", (all) => without(all, id))} />
          </li>
        ))}
      </ul>
    </>
  );
}
