// The views of a day, a week and a month, and the list.
import { useElementSize } from "@mantine/hooks";
import { type ReactNode, useEffect, useMemo, useRef, useState } from "react";

import { plural, t } from "../../shared/language";
import { Nothing, tinted } from "../groupware/parts";
import { usePreferences } from "../preferences";
import { Icon } from "../shell/icon";
import { eventColour } from "./categories";
import { bookingWarning, hasGuests, labelOf, placeOf, type Shown } from "./events";
import type { Actions, Gestures } from "./gestures";
import { inLanes, sideBySide } from "./layout";
import { OffHours, useScrollToStart } from "./off-hours";
import { showAsNote } from "./show-as";
import { at, type Day, hoursOf, instantOf, isBar, knownZone, lastDay, localOf, minuteOf, MINUTES_A_DAY, partOf, partOn } from "./time";
import { useWorkingHours } from "./use-working-hours";
import { dayText, hoursText, hourText, timeText, weekdayName } from "./words";
import { zoneText } from "./zones";

export interface ViewProps { days: Day[]; day: Day; events: Shown[]; zone: string; actions: Actions; gestures: Gestures }

const HOURS = Array.from({ length: 24 }, (_, hour) => hour);
/** Minutes that the shortest event is drawn with: 24 pixels. */
const LEAST = 30;
/** Pixels of a bar with its gap, and of the number above the bars of a month. */
const LANE = 26;
const NUMBER = 30;

const share = (part: number, whole: number) => `${(part / whole) * 100}%`;
const noteOf = ({ event, look }: Shown) => bookingWarning(event) ?? [!look && showAsNote(event), placeOf(event)].filter(Boolean).join(" · ");
const timeOf = (one: Shown, minutes: number) => (minutes < 50 ? timeText(one.start) : hoursText(one));
const ghostTint = ({ ghost }: Gestures) => ghost?.shown?.calendar.colour ?? "var(--mantine-primary-color-filled)";

function useNow(zone: string) {
  const [now, setNow] = useState(Date.now);
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 60_000);
    return () => clearInterval(timer);
  }, []);
  return localOf(now, zone);
}

function Marks({ shown: { event } }: { shown: Shown }) {
  return <>{event.privacy === "private" && <Icon name="lock" size={12} />}{hasGuests(event) && <Icon name="people" size={12} />}</>;
}

function Warning({ shown: { event } }: { shown: Shown }) {
  const warning = bookingWarning(event);
  return warning && <span className="cal-warning" title={warning}><Icon name="warning" size={14} /></span>;
}

/** Labels the hours of `day` in a second time zone. */
function SecondHours({ day, zone, second }: { day: Day; zone: string; second: string }) {
  const labelOfHour = (hour: number): string => {
    const time = localOf(instantOf(at(day, hour * 60), zone), second);
    return time.minute === 0 ? hourText(time.hour) : timeText(time);
  };
  return <div className="cal-gutter cal-second-zone" aria-hidden>{HOURS.map((hour) => <div key={hour}>{hour > 0 && labelOfHour(hour)}</div>)}</div>;
}

/** Events as bars over a row of days. */
function Bars({ days, events, most, down, actions, gestures, showsGhost }: Omit<ViewProps, "zone" | "day"> & { most: number; down: number; showsGhost: boolean }) {
  const { shown, hidden, lanes } = useMemo(() => {
    const parts = events.flatMap((one) => [partOf(one, days[0], days.length) ?? []].flat().map((part) => ({ ...part, one })));
    return inLanes(parts, days.length, most);
  }, [days, events, most]);
  const ghost = showsGhost && gestures.ghost && partOf(gestures.ghost.times, days[0], days.length);
  const place = (from: number, to: number, lane: number) => ({ gridColumn: `${from + 1} / ${to + 1}`, gridRow: lane + 1 });
  return (
    <div className="cal-bars" style={{ gridTemplateColumns: `repeat(${days.length}, minmax(0, 1fr))` }}>
      {shown.map(({ item: { one, from, to }, lane }) => (
        <button key={one.key} type="button" className="gw-plain cal-event cal-bar" data-light={!one.isBar || undefined} aria-label={labelOf(one, [!one.allDay && timeText(one.start), one.title])}
          style={tinted(one.calendar.colour, place(from, to, lane))} {...gestures.event(one, [down, 0])}>
          {!one.isBar && <span className="gw-dot" />}<Warning shown={one} />
          {!one.allDay && <span className="cal-time">{timeText(one.start)}</span>}
          <b dir="auto">{one.title}</b>
          {one.mayMove && one.isBar && lastDay(one).equals(days[to - 1]) && <span className="cal-grip" />}
        </button>
      ))}
      {hidden.map((n, at) => n > 0 && (
        <button key={at} type="button" className="gw-plain cal-more" style={place(at, at + 1, lanes - 1)} onClick={() => actions.showDay(days[at])}>
          {t("{n} more|events", { n })}
        </button>
      ))}
      {ghost && <div className="cal-event cal-bar cal-ghost" style={tinted(ghostTint(gestures), place(ghost.from, ghost.to, 0))}><b>{gestures.ghost?.shown?.title}</b></div>}
    </div>
  );
}

function Column({ day, events, gestures, minute, shading }: Pick<ViewProps, "day" | "events" | "gestures"> & { minute?: number; shading: ReactNode }) {
  const placed = useMemo(() => sideBySide(events.flatMap((one) => [partOn(one, day) ?? []].flat().map((part) => ({ ...part, one }))), LEAST), [day, events]);
  const { ghost } = gestures;
  const part = ghost && !ghost.times.allDay && !ghost.shown?.isBar && partOn(ghost.times, day);
  const height = (from: number, to: number) => ({
    insetBlockStart: share(Math.min(from, MINUTES_A_DAY - LEAST), MINUTES_A_DAY), blockSize: share(Math.max(to - from, LEAST), MINUTES_A_DAY),
  });
  const ghostBox = useRef<HTMLDivElement>(null);
  useEffect(() => void (ghost?.byKeys && ghostBox.current?.scrollIntoView({ block: "nearest" })), [ghost]);
  return (
    <div className="cal-column" role="group" aria-label={dayText(day)} data-day={day.toString()} {...gestures.cell(false)}>
      {shading}
      {placed.map(({ item: { one, from, to }, column, width, columns }) => (
        <button key={one.key} type="button" className="gw-plain cal-event cal-box" data-short={to - from < 50 || undefined} data-long={to - from >= 90 || undefined}
          aria-label={labelOf(one, [one.title, timeOf(one, to - from), to - from >= 75 && noteOf(one)])} {...gestures.event(one, [0, 15])}
          style={tinted(one.calendar.colour, { ...height(from, to), insetInlineStart: share(column * 0.94, columns), inlineSize: share(width * 0.94, columns) })}>
          <span className="cal-title"><Warning shown={one} /><b dir="auto">{one.title}</b><Marks shown={one} /></span>
          <span className="cal-time">{timeOf(one, to - from)}</span>
          {to - from >= 75 && <span className="cal-time" dir="auto">{noteOf(one)}</span>}
          {one.mayMove && lastDay(one).equals(day) && <span className="cal-grip" />}
        </button>
      ))}
      {part && (
        <div ref={ghostBox} className="cal-event cal-box cal-ghost" style={tinted(ghostTint(gestures), height(part.from, part.to))}>
          <span className="cal-time">{hoursText(ghost.times)}</span><b>{ghost.shown?.title}</b>
        </div>
      )}
      {minute !== undefined && <div className="cal-now" style={{ insetBlockStart: share(minute, MINUTES_A_DAY) }} />}
    </div>
  );
}

/** Rows are the hours of the clock, also on days that have 23 or 25: those say so. */
export function Hours({ days, day: chosen, events, zone, actions, gestures, owner }: ViewProps & { owner: string }) {
  const second = knownZone(usePreferences().secondTimeZone);
  const now = useNow(zone);
  const scroller = useRef<HTMLDivElement>(null);
  const { hours } = useWorkingHours(owner);
  useScrollToStart(scroller, { hours, day: days[0], zone });
  const [bars, timed] = useMemo(() => [events.filter((one) => one.isBar), events.filter((one) => !one.isBar)], [events]);
  const isToday = (day: Day) => day.equals(now.toPlainDate());
  const { ghost } = gestures;
  return (
    <>
      <div className="cal-head">
        <div className="cal-line">
          {second && <span className="cal-gutter" />}
          <span className="cal-gutter">{t("Week {n}", { n: days[days.length >> 1].weekOfYear ?? "" })}</span>
          {days.map((day) => (
            <button key={day.toString()} type="button" className="gw-plain cal-day" aria-current={isToday(day) && "date"} onClick={() => actions.showDay(day)}>
              <span className="gw-dim">{weekdayName(day.dayOfWeek, "short")}</span> <span className="cal-number">{day.day}</span>
              {hoursOf(day, zone) !== 24 && <> <small title={t("The clocks change on this day.")}>{plural(hoursOf(day, zone), "{n} hour", "{n} hours")}</small></>}
            </button>
          ))}
        </div>
        <div className="cal-line">
          {second ? [second, zone].map((name, place) => <span key={place} className="cal-gutter gw-cut" title={zoneText(name)}>{zoneText(name).split("/").at(-1)}</span>) : <span className="cal-gutter" />}
          <div className="cal-all-day" role="group" aria-label={t("All day")} data-cells="days">
            <div className="cal-cells">{days.map((day) => <div key={day.toString()} data-day={day.toString()} {...gestures.cell(true)} />)}</div>
            <Bars days={days} events={bars} most={days.length > 1 ? 4 : Infinity} down={0} actions={actions} gestures={gestures}
              showsGhost={!!ghost && (ghost.shown ? isBar(ghost.shown) : ghost.times.allDay)} />
          </div>
        </div>
      </div>
      <div ref={scroller} className="gw-scroll cal-hours" role="group" aria-label={t("Hours of the day")} tabIndex={0}>
        <div className="cal-line" data-cells="hours">
          {second && <SecondHours day={chosen} zone={zone} second={second} />}
          <div className="cal-gutter" aria-hidden>{HOURS.map((hour) => <div key={hour}>{hour > 0 && hourText(hour)}</div>)}</div>
          {days.map((day) => <Column key={day.toString()} day={day} events={timed} gestures={gestures} minute={isToday(day) ? minuteOf(now) : undefined} shading={<OffHours hours={hours} day={day} zone={zone} />} />)}
        </div>
      </div>
    </>
  );
}

export function Month({ days, day: chosen, events, zone, actions, gestures }: ViewProps) {
  const today = useNow(zone).toPlainDate();
  const { ref, height } = useElementSize();
  const weeks = useMemo(() => days.filter((_, at) => at % 7 === 0).map((_, week) => days.slice(week * 7, week * 7 + 7)), [days]);
  const most = Math.max(2, Math.floor((height / weeks.length - NUMBER) / LANE));
  return (
    <>
      <div className="cal-weekdays" aria-hidden>{weeks[0].map((day) => <span key={day.dayOfWeek}>{weekdayName(day.dayOfWeek, "short")}</span>)}</div>
      <div ref={ref} className="gw-scroll cal-month" data-cells="days">
        {weeks.map((week) => (
          <div key={week[0].toString()} className="cal-week">
            <span className="cal-week-number" title={t("Week {n}", { n: week[3].weekOfYear ?? "" })}>{week[3].weekOfYear}</span>
            <div className="cal-cells">
              {week.map((day) => (
                <div key={day.day} data-day={day.toString()} data-other={day.month !== chosen.month || undefined} {...gestures.cell(true)}>
                  <button type="button" className="gw-plain cal-number" aria-label={dayText(day)} aria-current={day.equals(today) && "date"} onClick={() => actions.showDay(day)}>{day.day}</button>
                </div>
              ))}
            </div>
            <Bars days={week} events={events} most={most} down={7} actions={actions} gestures={gestures} showsGhost />
          </div>
        ))}
      </div>
    </>
  );
}

/** Day by day. Without `days` it has each event once, on the day on which it begins. */
export function List({ days, events, actions, empty }: Pick<ViewProps, "events" | "actions"> & { days?: Day[]; empty?: string }) {
  const groups = useMemo(() => {
    const byDay = new Map<string, { day: Day; list: Shown[] }>(days?.map((day) => [day.toString(), { day, list: [] }]));
    for (const one of days ? events : [...events].reverse()) {
      const part = days && partOf(one, days[0], days.length);
      for (const day of days ? (part ? days.slice(part.from, part.to) : []) : [one.start.toPlainDate()]) {
        if (!byDay.has(day.toString())) byDay.set(day.toString(), { day, list: [] });
        byDay.get(day.toString())!.list.push(one);
      }
    }
    return [...byDay.values()].filter(({ list }) => list.length > 0);
  }, [days, events]);
  const hours = (one: Shown, day: Day) => {
    const [isFirst, isLast] = [one.start.toPlainDate().equals(day), lastDay(one).equals(day)];
    if (one.allDay || (!isFirst && !isLast)) return t("All day");
    return isFirst && isLast ? hoursText(one) : isFirst ? t("from {time}", { time: timeText(one.start) }) : t("until {time}", { time: timeText(one.end) });
  };
  return (
    <div className="gw-scroll cal-list">
      {groups.length === 0 && empty && <Nothing title={empty} />}
      {groups.map(({ day, list }) => (
        <section key={day.toString()}>
          <h2>{dayText(day)}</h2>
          <ul className="gw-list">
            {list.map((one) => (
              <li key={one.key}>
                <button type="button" className="gw-plain gw-entry" data-key={one.key} data-look={one.look} data-category={eventColour(one.event)} aria-label={labelOf(one, [hours(one, day), one.title, noteOf(one)])} style={tinted(one.calendar.colour)} onClick={({ currentTarget }) => actions.open(one, currentTarget)}>
                  <span className="gw-dot" /><span className="cal-when">{hours(one, day)}</span>
                  {(one.event.baseEventId || one.event.recurrenceRule) && <Icon name="repeat" size={14} />}
                  <Warning shown={one} />
                  <span className="gw-cut"><b dir="auto">{one.title}</b> <bdi className="gw-dim">{noteOf(one)}</bdi></span>
                </button>
              </li>
            ))}
          </ul>
        </section>
      ))}
    </div>
  );
}
