// When colleagues and rooms have time, on the day of the event and on the other dates of a series.
import { Button, Text } from "@mantine/core";
import { useQueries } from "@tanstack/react-query";
import { useState } from "react";

import { locale, t } from "../../shared/language";
import { findPage, FRESH, type Keyed, type Patch } from "../groupware/records";
import { ownAccount } from "../jmap/session";
import { addressOf, type BusyPeriod as Busy, type CalendarEvent, EVENT, type FreeBusyAnswer, freeBusyOf, nameOf, type Participant } from "./events";
import type { Principal } from "./guests";
import { firstFree, type Span } from "./layout";
import { useSeriesConflicts } from "./series-conflicts";
import { showAsOfPeriod, showAsText } from "./show-as";
import { at, type Day, instantOf, type Local, localOf, minuteOf, type Times, timesIn } from "./time";
import { dayText, hoursText, hourText } from "./words";
import { type Attendee, commonTime, spanOfDays, timeOff } from "./working-hours";

/** Free time is looked for in so many days. */
const DAYS = 28;
/** The strips show at least these hours. */
const [OPENS, CLOSES] = [8, 18];
const QUARTER = 15 * 60_000;
const WEEK = 7 * 86_400_000;
const MOST_PEOPLE = 30;

/** `null`: nothing is known, as of people outside. */
async function busyTimes(email: string, day: Day, zone: string, signal: AbortSignal, days = DAYS): Promise<(FreeBusyAnswer & Attendee) | null> {
  const { list } = await findPage<Principal>("Principal", ownAccount(), { filter: { email }, limit: 20 }, {}, signal);
  const principal = list.find((one) => one.email?.toLowerCase() === email);
  if (!principal || ["other", "group"].includes(principal.type)) return null;
  return { ...(await freeBusyOf(principal.id, day, day.add({ days }), zone, signal)), isColleague: principal.type === "individual" };
}

const without = (busy: Busy, own: Span): Busy[] =>
  [{ ...busy, to: Math.min(busy.to, own.from) }, { ...busy, from: Math.max(busy.from, own.to) }].filter(({ from, to }) => from < to);

interface Props { participants: Keyed<Participant>; times: Times; zone: string; stored?: CalendarEvent; series?: Patch; onChoose: (start: Local) => void }

export function Availability({ participants, times, zone, stored, series, onChoose }: Props) {
  const people = Object.values(participants).slice(0, MOST_PEOPLE);
  const day = times.start.toPlainDate();
  const answers = useQueries({
    queries: people.map(({ calendarAddress }) => ({
      queryKey: [EVENT, "busy", addressOf(calendarAddress), day.toString(), zone],
      queryFn: ({ signal }: { signal: AbortSignal }) => busyTimes(addressOf(calendarAddress), day, zone, signal),
      ...FRESH, enabled: day.year > 1900,
    })),
  });
  const [searched, setSearched] = useState<Times["start"]>();
  const wanted = { from: instantOf(times.start, zone), to: instantOf(times.end, zone) };
  // the event is not in its own way
  const hasEvent = (one: Participant) => !!stored && (!!one.roles?.owner || Object.values(stored.participants ?? {}).some((other) => other.calendarAddress === one.calendarAddress && other.participationStatus !== "declined"));
  const later = useSeriesConflicts({ series, stored, zone, people, hasEvent, busyTimes });
  const rows = people.map((one, place) => {
    const hasIt = stored && hasEvent(one);
    const busy = answers[place].data?.busy.flatMap((span) => (hasIt ? without(span, timesIn(stored, zone)) : [span]));
    const { hours, isColleague = false } = answers[place].data ?? {};
    const isOff = !times.allDay && !!hours && timeOff(hours, { from: wanted.from, to: Math.min(wanted.to, wanted.from + WEEK) }).length > 0;
    return { one, busy, hours, isColleague, isOff, isTaken: busy?.some(({ from, to }) => from < wanted.to && to > wanted.from), isPending: answers[place].isPending };
  });
  const next = () => {
    const open = commonTime(rows.filter(({ one }) => !one.roles?.optional), spanOfDays(day, DAYS, zone), zone);
    const taken = rows.flatMap(({ one, busy }) => (one.roles?.optional ? [] : (busy ?? [])));
    const found = firstFree(taken, open, wanted.from + QUARTER, wanted.to - wanted.from, QUARTER);
    if (found === undefined) setSearched(times.start);
    else onChoose(localOf(found, zone));
  };

  const firstHour = times.allDay ? OPENS - 1 : Math.min(OPENS - 1, times.start.hour);
  const lastHour = times.allDay ? CLOSES + 1 : day.equals(times.end.toPlainDate()) ? Math.max(CLOSES + 1, Math.ceil(minuteOf(times.end) / 60)) : 24;
  const [left, right] = [firstHour, lastHour].map((hour) => instantOf(at(day, hour * 60), zone));
  const share = (time: number) => (Math.min(Math.max(time, left), right) - left) / (right - left) * 100;
  const place = ({ from, to }: Span) => ({ insetInlineStart: `${share(from)}%`, inlineSize: `${share(to) - share(from)}%` });
  const inWords = (busy: Busy[]) => busy.map(({ from, to, status }) => {
    const hours = hoursText({ start: localOf(from, zone), end: localOf(to, zone), allDay: false });
    return status === "confirmed" ? hours : `${hours} (${showAsText(showAsOfPeriod(status))})`;
  }).join(", ");
  const taken = rows.filter(({ isTaken }) => isTaken).map(({ one }) => nameOf(one));
  const off = rows.filter(({ isOff }) => isOff).map(({ one }) => nameOf(one));
  const isPending = rows.some((row) => row.isPending);
  const verdict = searched?.equals(times.start) ? t("No time in the next four weeks suits everyone.")
    : taken.length > 0 ? t("Unavailable: {names}", { names: new Intl.ListFormat(locale).format(taken) })
    : later.conflicts.length > 0 ? t("Not everyone is available on every date.")
    : off.length > 0 ? t("Outside the working hours of {names}", { names: new Intl.ListFormat(locale).format(off) })
    : isPending || later.isPending ? "" : !rows.every(({ busy }) => busy) || !later.isComplete || people.length < Object.keys(participants).length ? t("No known conflicts.")
    : series ? t("Everyone is available on all dates within a year.") : t("Everyone is available.");
  const datesText = (dates: number[]) => dates.slice(0, 5).map((from) => dayText(localOf(from, zone).toPlainDate(), { dateStyle: "medium" })).join("; ") + (dates.length > 5 ? "; …" : "");
  return (
    <div className="cal-availability" role="group" aria-label={t("Availability")}>
      <span />
      <div className="cal-scale" aria-hidden>
        {[8, 11, 14, 17].map((hour) => <span key={hour} style={{ insetInlineStart: `${share(instantOf(at(day, hour * 60), zone))}%` }}>{hourText(hour)}</span>)}
      </div>
      {rows.map(({ one, busy, hours, isPending }) => {
        const shown = busy?.filter(({ from, to }) => from < right && to > left);
        const words = !shown ? t("no information") : shown.length > 0 ? t("busy {times}", { times: inWords(shown) }) : t("free");
        return [
          <span key={one.calendarAddress} className="gw-cut" dir="auto" aria-hidden>{nameOf(one)}</span>,
          <div key={`${one.calendarAddress} `} className="cal-strip" role="img" aria-label={`${nameOf(one)}: ${words}`} title={words}>
            {hours && timeOff(hours, { from: left, to: right }).map((span) => <div key={span.from} className="cal-off" style={place(span)} />)}
            {shown?.map((span, at) => <span key={at} data-status={span.status} style={place(span)} />)}
            {!busy && !isPending && <small>{words}</small>}
            <i style={place(wanted)} />
          </div>,
        ];
      })}
      <div className="cal-verdict">
        <Text component="div" size="sm" role="status" c={taken.length + later.conflicts.length > 0 ? "var(--mantine-color-error)" : undefined}>
          {verdict}
          {later.conflicts.map(({ one, dates }) => <div key={one.calendarAddress}>{t("{name} is busy on {dates}", { name: nameOf(one), dates: datesText(dates) })}</div>)}
          {series && !times.allDay && <Text size="xs" c="dimmed">{t("The search for a free time considers only the first date.")}</Text>}
        </Text>
        {!times.allDay && <Button size="xs" variant="default" onClick={() => isPending || next()} aria-disabled={isPending}>{t("Next free time")}</Button>}
      </div>
    </div>
  );
}
