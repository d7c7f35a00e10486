import "./calendar.css";
import "./categories.css";
import "./print.css";
import "./show-as.css";

import { Button, NativeSelect } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { lazy, Suspense, useEffect, useMemo, useRef, useState } from "react";

import { t } from "../../shared/language";
import { useFolders } from "../groupware/folders";
import { focusSearch, Frame, Search } from "../groupware/frame";
import { Failure, usePath, usePhone } from "../groupware/parts";
import { attempt } from "../groupware/records";
import { ownAccount } from "../jmap/session";
import { notify } from "../notices";
import { StoredNotice } from "../offline/stored-notice";
import { timeZone, usePreferences } from "../preferences";
import { Tool } from "../shell/icon";
import { useKeys } from "../shell/keys";
import { HoldTyping } from "../shell/typing";
import { moveEvent, removeEvent, type Scope, subjectOf } from "./changes";
import { Colleagues, useFreeBusy } from "./colleagues";
import type { Editing } from "./draft";
import { defaultAlerts, hasGuests, MOST_FOUND, type Shown, useEvents } from "./events";
import { takePreparedEvent } from "./from-message";
import { type Actions, useGestures } from "./gestures";
import { Hours, List, Month } from "./grids";
import { peopleOf } from "./people";
import { SideBySideSwitch } from "./side-by-side-switch";
import { SmallMonth } from "./small-month";
import { at, type Day, daysOf, knownZone, localOf, parseDay, step, type Times, timingOf, today, type View } from "./time";
import { daysText, dayText, whenText } from "./words";
import { shownOwner } from "./working-hours";

const Editor = lazy(() => import("./editor"));
const Details = lazy(() => import("./details"));
const ForwardDialog = lazy(() => import("./forward-dialog"));
const ProposeDialog = lazy(() => import("./propose-dialog"));
const SideBySide = lazy(() => import("./side-by-side"));
const Which = lazy(() => import("./details").then(({ Which }) => ({ default: Which })));

type Open =
  | { what: "details"; shown: Shown; anchor: DOMRect }
  | { what: "propose" | "forward"; shown: Shown }
  | { what: "editor"; editing: Editing }
  | { what: "which"; shown: Shown; removes?: boolean; then: (scope: Scope) => Promise<unknown> };

const VIEWS: View[] = ["day", "workweek", "week", "month", "list"];

function titleOf(view: View, day: Day, days: Day[], isShort: boolean): string {
  const month = isShort || (view !== "month" && days[0].month !== days[days.length - 1].month) ? "short" : "long";
  if (view === "month") return dayText(day, { month, year: "numeric" });
  return daysText(days[0], days[days.length - 1], { weekday: view === "day" ? month : undefined, day: "numeric", month, year: isShort ? undefined : "numeric" });
}

/** An event that has moved is another element: the focus follows it there, or stays in the calendar if it is gone. */
function useFocusOn(isFree: boolean, events: Shown[]) {
  const wanted = useRef<string>(undefined);
  const area = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (!isFree || !wanted.current || !document.activeElement?.contains(area.current)) return;
    (area.current?.querySelector<HTMLElement>(`[data-key="${CSS.escape(wanted.current)}"]`) ?? area.current)?.focus({ preventScroll: true });
  }, [isFree, events]);
  return { area, follow: (shown?: Shown) => void (wanted.current = shown?.key) };
}

export default function CalendarPage() {
  const { firstDay, colleagues, sideBySide } = usePreferences();
  const zone = knownZone(timeZone()) ?? "UTC";
  const isPhone = usePhone();
  const [[viewPart, dayPart], go] = usePath("calendar");
  const view = VIEWS.find((one) => one === viewPart) ?? (isPhone ? "day" : "week");
  const day = useMemo(() => parseDay(dayPart) ?? today(zone), [dayPart, zone]);
  const days = useMemo(() => daysOf(view, day, firstDay), [view, day, firstDay]);
  const [typed, setTyped] = useState("");
  const [settled] = useDebouncedValue(typed.trim(), 200);
  const text = typed && settled;
  const { folders: calendars, ...folders } = useFolders("Calendar");
  const { error, refetch, ...stored } = useEvents(calendars, text ? { text } : { first: days[0], last: days[days.length - 1] }, zone);
  const freeBusy = useFreeBusy(days, zone);
  const events = useMemo(() => (text ? stored.events : [...stored.events, ...freeBusy.events].sort((a, b) => a.from - b.from || b.to - a.to)), [text, stored.events, freeBusy.events]);
  const isLoading = (stored.isLoading && !folders.error) || freeBusy.isLoading;
  const [open, setOpen] = useState<Open>();
  const { area, follow } = useFocusOn(!open, events);
  const close = () => setOpen(undefined);
  const goTo = (to: View, date: Day) => { setTyped(""); follow(); close(); go([to, date.toString()]); };
  useEffect(() => {
    // at the first sign of life, so that nobody types a title into a form that is not there yet
    const done = new AbortController();
    const load = () => { done.abort(); Promise.all([import("./editor"), import("./details")]).catch(() => undefined); };
    for (const sign of ["pointermove", "pointerdown", "keydown"]) addEventListener(sign, load, { signal: done.signal });
    return () => done.abort();
  }, []);

  const writable = calendars?.filter((calendar) => calendar.mayWrite) ?? [];
  const usual = writable.find((calendar) => calendar.isOwn && calendar.isVisible !== false) ?? writable[0];
  const people = peopleOf(calendars ?? [], colleagues);
  const withScope = (shown: Shown, then: (scope: Scope) => Promise<unknown>, removes?: boolean) => {
    follow(shown);
    if (shown.event.baseEventId || (removes && (hasGuests(shown.event) || shown.event.recurrenceRule))) setOpen({ what: "which", shown, then, removes });
    else attempt(then("one"));
  };
  const actions: Actions = {
    make(times, accountId) {
      follow();
      const person = people.find((one) => one.accountId === accountId);
      const calendar = person ? person.target : usual;
      if (open?.what === "details") close();
      else if (calendar) setOpen({ what: "editor", editing: { calendar, event: { ...timingOf(times, zone, zone), alerts: defaultAlerts(calendar, times.allDay) } } });
      else if (person) notify({ text: t("You cannot edit any calendar in this column. Create the event in another one, and invite whom you need.") });
    },
    open: (shown, anchor) => { follow(shown); setOpen({ what: "details", shown, anchor: anchor.getBoundingClientRect() }); },
    move(shown, times) {
      if (!times.start.equals(shown.start) || !times.end.equals(shown.end)) withScope(shown, async (scope) => { close(); attempt(moveEvent(shown, times, scope, zone)); });
    },
    remove: (shown) => withScope(shown, async (scope) => { close(); attempt(removeEvent(shown.event, scope)); }, true),
    showDay: (date) => goTo("day", date),
  };
  const gestures = useGestures(actions);
  const edit = (shown: Shown) => withScope(shown, async (scope) => {
    const subject = await subjectOf(shown.event, scope);
    setOpen({ what: "editor", editing: { calendar: shown.calendar, event: subject.event, subject } });
  });
  const copy = ({ calendar, look, event: { title, description, locations, alerts, privacy, keywords, freeBusyStatus, showAs, start, duration, timeZone, endTimeZone, showWithoutTime } }: Shown) => {
    const event = { title, description, locations, alerts, privacy, keywords, freeBusyStatus, showAs: look ? undefined : showAs, start, duration, timeZone, endTimeZone, showWithoutTime };
    setOpen({ what: "editor", editing: { calendar: calendar.mayWrite ? calendar : usual, event } });
  };
  const nextHour = (): Times => {
    const start = at(day, (day.equals(today(zone)) ? Math.min(23, localOf(Date.now(), zone).hour + 1) : 9) * 60);
    return { start, end: start.add({ hours: 1 }), allDay: false };
  };
  const add = () => actions.make(nextHour());
  useEffect(() => {
    const prepared = usual && folders.isComplete && takePreparedEvent();
    if (!prepared) return;
    const calendar = writable.find((one) => !one.isOwn && one.accountId === prepared.accountId) ?? usual;
    setOpen({ what: "editor", editing: { calendar, event: { ...prepared.event, ...timingOf(nextHour(), zone, zone), alerts: defaultAlerts(calendar, false) } } });
  }, [calendars, folders.isComplete]);
  const turn = (by: number) => () => goTo(view, step(view, day, by));
  useKeys({
    n: add, t: () => goTo(view, today(zone)), j: turn(1), k: turn(-1), "/": focusSearch,
    d: () => goTo("day", day), w: () => goTo("week", day), m: () => goTo("month", day), l: () => goTo("list", day),
  });

  const views = [t("Day"), t("Work week"), t("Week"), t("Month"), t("List")].map((label, place) => ({ value: VIEWS[place], label }));
  const title = text ? t("Events matching “{text}”", { text }) : titleOf(view, day, days, isPhone);
  const bar = (
    <>
      <Button variant="default" className="cal-second" px="sm" onClick={() => goTo(view, today(zone))}>{t("Today")}</Button>
      <span className="cal-turn"><Tool icon="previous" data-repeats label={t("Earlier")} onClick={turn(-1)} /><Tool icon="next" data-repeats label={t("Later")} onClick={turn(1)} /></span>
      <h1 aria-live="polite">{title}</h1>
      <span className="cal-break" />
      <Search label={t("Search events")} value={typed} onChange={setTyped} />
      {isPhone
        ? <NativeSelect className="cal-second" aria-label={t("View|of the calendar")} data={views} value={view} onChange={(event) => goTo(event.target.value as View, day)} />
        : (
          <div role="group" className="cal-views" aria-label={t("View|of the calendar")}>
            {views.map(({ value, label }) => <button key={value} type="button" className="gw-plain" aria-pressed={value === view} onClick={() => goTo(value, day)}>{label}</button>)}
          </div>
        )}
    </>
  );
  const shared = { days, day, events, zone, actions, gestures, owner: shownOwner(calendars ?? [], ownAccount()) };
  const detailed = open?.what === "details" && (events.find(({ key }) => key === open.shown.key) ?? open.shown);
  return (
    <Frame type="Calendar" folders={calendars} bar={bar} add={usual && { label: t("New event"), run: add }}
      side={<SmallMonth day={day} today={today(zone)} firstDay={firstDay} onChoose={(date) => goTo(view, date)} />} below={<><Colleagues />{people.length > 1 && <SideBySideSwitch />}</>}>
      <StoredNotice type="CalendarEvent" />
      <Failure error={folders.error ?? error} again={folders.error ? folders.refetch : refetch} />
      <Failure error={freeBusy.failed.length > 0 && t("The free/busy times of {names} could not be loaded.", { names: freeBusy.failed.join(", ") })} />
      <div ref={area} className="cal-area" role="region" aria-label={t("Events")} aria-busy={isLoading} tabIndex={-1}>
        {text ? <List events={isLoading ? [] : events} actions={actions} empty={isLoading ? undefined : t("No events match your search.")} />
          : view === "list" ? <List days={days} events={events} actions={actions} empty={isLoading ? undefined : t("No events in this period.")} />
          : view === "month" ? <Month {...shared} />
          : sideBySide && people.length > 1 ? <Suspense><SideBySide {...shared} people={people} onAdd={(accountId) => actions.make(nextHour(), accountId)} /></Suspense>
          : <Hours {...shared} />}
        {isLoading && <div className="cal-loading" role="status">{t("Loading events…")}</div>}
        {text && events.length >= MOST_FOUND && <p className="cal-foot">{t("Only the latest results are shown. Refine your search to find earlier ones.")}</p>}
        <div role="status" className={gestures.ghost?.byKeys ? "cal-going" : "unseen"}>
          {gestures.ghost?.byKeys && t("{when}. Enter saves, Escape cancels.", { when: whenText(gestures.ghost.times) })}
        </div>
        <span id="cal-how" hidden>{t("Shift and the arrows move it; with Ctrl they change its end.")}</span>
      </div>
      {detailed && <Suspense><Details key={detailed.key} shown={detailed} anchor={open.anchor} zone={zone} actions={actions} onEdit={() => edit(detailed)}
        onPropose={() => setOpen({ what: "propose", shown: detailed })} onForward={() => setOpen({ what: "forward", shown: detailed })} onCopy={usual && (() => copy(detailed))} onClose={close} /></Suspense>}
      {open?.what === "propose" && <Suspense fallback={<HoldTyping />}><ProposeDialog event={open.shown.event} guest={open.shown.guest!} zone={zone} onClose={close} /></Suspense>}
      {open?.what === "forward" && <Suspense fallback={<HoldTyping />}><ForwardDialog shown={open.shown} onClose={close} /></Suspense>}
      {open?.what === "which" && <Suspense><Which {...open} onClose={close} /></Suspense>}
      {open?.what === "editor" && <Suspense fallback={<HoldTyping />}><Editor editing={open.editing} calendars={calendars ?? []} zone={zone} onClose={close} /></Suspense>}
    </Frame>
  );
}
