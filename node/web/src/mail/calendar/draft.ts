// An event as the editor has it. Only what was changed is sent, so all that the editor does not know stays.
import { Temporal } from "temporal-polyfill";

import type { Folder } from "../groupware/folders";
import { difference, isSame, type Keyed, orNull, type Patch } from "../groupware/records";
import { categoriesOf } from "./categories";
import type { Subject } from "./changes";
import { type Alert, type CalendarEvent, hasGuests, type Identity, isOrganiser, type Link, nameOf, type Participant } from "./events";
import { type Repeat, repeatOf, ruleOf, weekdaysMoved } from "./rule";
import { type ShowAs, showAsOf, withShowAs } from "./show-as";
import { daysBetween, knownZone, lastDay, type Local, type Times, timesIn, type Timing, timingOf } from "./time";

/** Without `subject` the event is a new one. */
export interface Editing { calendar: Folder; event: Partial<CalendarEvent> & Timing; subject?: Subject }

export interface Draft {
  calendar: Folder;
  title: string;
  allDay: boolean;
  /** On the clock of `zone`. For whole days `end` is on the last one. */
  start: Local;
  end: Local;
  /** `null`: the same time on the clock everywhere. */
  zone: string | null;
  /** The zone in which the end is typed, if it differs from `zone`. */
  endZone: string | null;
  /** `kept`: a rule that the editor cannot make. */
  repeat: Repeat | "kept" | undefined;
  place: string;
  description: string;
  alerts: Keyed<Alert>;
  links: Keyed<Link>;
  categories: string[];
  isPrivate: boolean;
  showAs: ShowAs;
  participants: Keyed<Participant>;
}

/** The time of day and the length of the opened occurrence, if they differ from those of its series. */
function movedTiming(subject?: Subject): Pick<Timing, "start" | "duration"> | undefined {
  if (!subject?.opened) return undefined;
  const { event, opened } = subject;
  const start = event.start.slice(0, 10) + opened.start.slice(10);
  const isMoved = start !== event.start || opened.duration !== event.duration;
  const isComparable = opened.timeZone === event.timeZone && !event.showWithoutTime && !opened.showWithoutTime;
  return isMoved && isComparable ? { start, duration: opened.duration } : undefined;
}

export function draftOf({ calendar, event, subject }: Editing, readersZone: string): Draft {
  const zone = event.showWithoutTime ? readersZone : (event.timeZone ?? null);
  const times = timesIn({ ...event, ...movedTiming(subject) }, knownZone(zone) ?? readersZone);
  const rule = event.recurrenceRule;
  return {
    calendar, title: event.title ?? "", allDay: times.allDay, zone, endZone: (event.timeZone && knownZone(event.endTimeZone)) || null,
    start: times.allDay ? times.start.with({ hour: 9 }) : times.start,
    end: times.allDay ? lastDay(times).toPlainDateTime({ hour: 10 }) : times.end,
    repeat: rule ? (repeatOf(rule, Temporal.PlainDate.from(event.start)) ?? "kept") : undefined,
    place: Object.values(event.locations ?? {})[0]?.name ?? "", description: event.description ?? "", categories: categoriesOf(event),
    alerts: event.alerts ?? {}, links: event.links ?? {}, isPrivate: (event.privacy ?? "public") !== "public", participants: event.participants ?? {},
    showAs: !subject && times.allDay && !event.showAs && !event.freeBusyStatus ? "free" : showAsOf(event),
  };
}

export function timesOf({ start, end, allDay }: Draft): Times {
  return allDay ? { start: start.withPlainTime(), end: end.withPlainTime().add({ days: 1 }), allDay } : { start, end, allDay };
}

/** With another beginning. Its length stays, and the weekday and the last day of a series follow it. */
export function startingAt(draft: Draft, start: Local): Draft {
  const { repeat } = draft;
  const follows = typeof repeat === "object" && repeat.weekdays.join() === String(draft.start.dayOfWeek);
  const days = daysBetween(draft.start.toPlainDate(), start.toPlainDate());
  const end = start.add(draft.start.until(draft.end));
  if (typeof repeat !== "object") return { ...draft, start, end };
  const until = repeat.until && Temporal.PlainDate.from(repeat.until).add({ days }).toString();
  return { ...draft, start, end, repeat: { ...repeat, until, weekdays: follows ? weekdaysMoved(repeat.weekdays, days) : repeat.weekdays } };
}

/** Whether the recurrence has only followed the start. The server then moves it, and keeps the number of dates. */
function followsStart(draft: Draft, before: Draft): boolean {
  const { repeat } = draft;
  if (typeof repeat !== "object" || !isSame(repeat, startingAt(before, draft.start).repeat)) return false;
  return repeat.frequency !== "weekly" || repeat.weekdays.join() === String(draft.start.dayOfWeek);
}

/** With other guests. The place is that of the rooms among them, unless somebody has typed another. */
export function inviting(draft: Draft, participants: Keyed<Participant>): Draft {
  const rooms = (all: Keyed<Participant>) => Object.values(all).filter(({ kind }) => kind === "location").map(nameOf).join(", ");
  return { ...draft, participants, place: draft.place === rooms(draft.participants) ? rooms(participants) : draft.place };
}

/** Who invites is among the participants as soon as anybody is. */
export function withOrganiser(participants: Keyed<Participant>, event: Partial<CalendarEvent>, me: Identity | undefined): Partial<CalendarEvent> {
  const organizerCalendarAddress = event.organizerCalendarAddress ?? me?.calendarAddress;
  const meeting = { participants, organizerCalendarAddress };
  if (!hasGuests(meeting)) return event.participants ? meeting : {};
  if (!me || event.isOrigin === false || Object.values(participants).some((one) => isOrganiser(meeting, one))) return meeting;
  const owner: Participant = { "@type": "Participant", calendarAddress: organizerCalendarAddress, name: me.name, roles: { owner: true }, participationStatus: "accepted" };
  return { ...meeting, participants: { owner, ...participants } };
}

function recordOf(draft: Draft, event: Editing["event"], readersZone: string): Patch {
  const [[key, first] = ["1", { "@type": "Location" }], ...further] = Object.entries(event.locations ?? {});
  const place = draft.place.trim();
  return {
    calendarIds: { [draft.calendar.id]: true }, title: draft.title.trim(), description: draft.description || null,
    ...timingOf(timesOf(draft), knownZone(draft.zone) ?? readersZone, draft.zone), endTimeZone: draft.allDay ? null : draft.endZone,
    recurrenceRule: draft.repeat === "kept" ? event.recurrenceRule : draft.repeat ? ruleOf(draft.repeat, draft.start.toPlainDate()) : null,
    locations: orNull(Object.fromEntries([...(place ? [[key, { ...first, name: place }]] : []), ...further])),
    alerts: orNull(draft.alerts), privacy: draft.isPrivate ? "private" : "public", ...withShowAs(event, draft.showAs),
    keywords: orNull(Object.fromEntries(draft.categories.map((name) => [name, true]))),
    // An empty map keeps the attachments of single occurrences, which null would remove.
    links: draft.links,
  };
}

/** All of a new event; of another one what differs from `before`. */
export function changesOf(draft: Draft, before: Draft | undefined, event: Editing["event"], zone: string, me?: Identity): Patch {
  const whole = (one: Draft) => ({ ...recordOf(one, event, zone), ...withOrganiser(one.participants, event, me) });
  if (!before) return whole(draft);
  const after: Patch = whole(draft);
  const changes = difference(whole(before), after);
  if (!before.repeat || draft.start.toPlainDate().equals(before.start.toPlainDate())) return changes;
  const { recurrenceRule: _, ...others } = changes;
  return followsStart(draft, before) ? others : { ...others, recurrenceRule: after.recurrenceRule };
}

/** A moved occurrence passes the time that the editor shows to its series only if the user edits the dates. `undefined`: the series keeps its own. */
export function timingToSave(draft: Draft, before: Draft, { event, subject }: Editing, zone: string): Patch | undefined {
  if (!movedTiming(subject)) return {};
  const changes = changesOf(draft, before, event, zone);
  const isEdited = ["start", "duration", "recurrenceRule"].some((name) => name in changes);
  const { start, duration } = recordOf(draft, event, zone);
  return isEdited ? { start, duration } : undefined;
}
