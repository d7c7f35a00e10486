// Events (JSCalendar) as the server has them, and as they are shown.
import { keepPreviousData, type QueryKey, useQueries, useQuery } from "@tanstack/react-query";
import { useMemo } from "react";

import { t } from "../../shared/language";
import { type Folder, keyOf } from "../groupware/folders";
import { findAll, findPage, FRESH, type Keyed, type Patch, useFresh } from "../groupware/records";
import { call, type Got } from "../jmap/client";
import { withStored, WORKS_OFFLINE } from "../offline/fallback";
import { readRecord } from "../offline/record-store";
import { noteViewed, storedEvents } from "../offline/stored-events";
import { DEFAULT_REMINDER, preferences } from "../preferences";
import { categoriesOf } from "./categories";
import type { Rule } from "./rule";
import { type ShowAs, showAsNote } from "./show-as";
import { type Day, instantOf, isBar, type Local, localText, type Times, timesIn, type Timing, utcText } from "./time";
import { dayText, hoursText, reminderText, whenText } from "./words";
import type { WorkingHours } from "./working-hours";

export const EVENT = "CalendarEvent";
export const MOST_FOUND = 200;

export type Answer = "accepted" | "tentative" | "declined";

export interface Participant {
  "@type"?: "Participant";
  calendarAddress?: string;
  name?: string;
  kind?: string;
  roles?: Record<string, boolean>;
  participationStatus?: string;
  participationComment?: string;
  expectReply?: boolean;
  scheduleAgent?: string;
}

/** A link has either an `href` or, if it is an attachment, a `blobId`. */
export interface Link { href?: string; blobId?: string; title?: string; contentType?: string; size?: number }

export interface Alert {
  "@type"?: "Alert";
  action?: string;
  acknowledged?: string;
  trigger: { "@type"?: string; offset?: string; relativeTo?: string; when?: string };
}

export interface CalendarEvent extends Timing {
  id: string;
  accountId: string;
  calendarIds: Record<string, boolean>;
  uid?: string;
  baseEventId?: string | null;
  recurrenceId?: string | null;
  isOrigin?: boolean;
  sequence?: number;
  endTimeZone?: string | null;
  title?: string | null;
  description?: string | null;
  status?: string;
  freeBusyStatus?: string;
  showAs?: ShowAs;
  privacy?: string;
  keywords?: Keyed<boolean> | null;
  locations?: Keyed<{ name?: string }> | null;
  virtualLocations?: Keyed<{ uri?: string }> | null;
  links?: Keyed<Link> | null;
  alerts?: Keyed<Alert> | null;
  recurrenceRule?: Rule | null;
  recurrenceOverrides?: Keyed<Patch> | null;
  organizerCalendarAddress?: string | null;
  participants?: Keyed<Participant> | null;
  timeProposals?: TimeProposal[];
}

/** A guest's proposal of another time, in the organiser's event. */
export interface TimeProposal { calendarAddress: string; utcStart: string; utcEnd: string; comment: string; isDeclined: boolean }

export interface Identity { name?: string; calendarAddress: string; isDefault?: boolean }

/** One date of an event on the reader's clock. */
export interface Shown extends Times {
  key: string;
  event: CalendarEvent;
  calendar: Folder;
  title: string;
  from: number;
  to: number;
  isBar: boolean;
  /** Only its times are known. */
  isHidden: boolean;
  mayChange: boolean;
  /** Guests cannot: the time is the organiser's. */
  mayMove: boolean;
  /** The key of the calendar's owner among the participants, if somebody else has invited. */
  guest?: string;
  /** For styles: `cancelled`, or the answer unless it is yes. */
  look?: string;
}

export const addressOf = (uri: string | null | undefined) => (uri ?? "").replace(/^mailto:/i, "").toLowerCase();
export const nameOf = (one: Participant) => one.name || addressOf(one.calendarAddress);
export const placeOf = (event: Partial<CalendarEvent>) => Object.values(event.locations ?? {}).map(({ name }) => name).filter(Boolean).join(", ");
export const isOrganiser = (event: Partial<CalendarEvent>, one: Participant) => addressOf(one.calendarAddress) === addressOf(event.organizerCalendarAddress);
export const hasGuests = (event: Partial<CalendarEvent>) => Object.values(event.participants ?? {}).some((one) => !isOrganiser(event, one));
export const isRoom = (one: Participant) => one.kind === "location" || one.kind === "resource";

/** Returns a warning if a room or a piece of equipment has declined the event. */
export function bookingWarning(event: Partial<CalendarEvent>): string | undefined {
  const declined = Object.values(event.participants ?? {}).filter((one) => isRoom(one) && one.participationStatus === "declined");
  if (declined.length === 0 || event.status === "cancelled") return undefined;
  return declined.some(({ kind }) => kind === "location") ? t("Room declined") : t("Equipment declined");
}

export const alertAt = (offset: string): Alert => ({ "@type": "Alert", action: "display", trigger: { "@type": "OffsetTrigger", offset, relativeTo: "start" } });

/** Returns the default reminder of the calendar's owner. An all-day event gets none, because it would trigger shortly before midnight. */
export function defaultAlerts({ isOwn, ownerReminders }: Pick<Folder, "isOwn" | "ownerReminders">, allDay: boolean): Keyed<Alert> {
  const offset = isOwn ? preferences().defaultReminder : ownerReminders && (ownerReminders.defaultReminder ?? DEFAULT_REMINDER);
  return offset && !allDay ? { default: alertAt(offset) } : {};
}

export function guestIn(event: CalendarEvent, identities: Identity[] = []): string | undefined {
  const isMine = (uri?: string | null) => identities.some(({ calendarAddress }) => addressOf(calendarAddress) === addressOf(uri));
  if (isMine(event.organizerCalendarAddress)) return undefined;
  return Object.entries(event.participants ?? {}).find(([, one]) => isMine(one.calendarAddress))?.[0];
}

export function answerText(status: string | undefined): string {
  if (status === "accepted") return t("accepted");
  if (status === "declined") return t("declined");
  if (status === "tentative") return t("maybe");
  return status === "delegated" ? t("delegated") : t("no response");
}

export function alertText({ trigger }: Alert): string {
  return trigger.offset && trigger.relativeTo !== "end" && !/^[^T]*[YM]/.test(trigger.offset)
    ? reminderText(trigger.offset.replace(/(\d+)W/, (_, weeks: string) => `${Number(weeks) * 7}D`))
    : t("Custom reminder");
}

export function show(event: CalendarEvent, calendar: Folder, zone: string, identities?: Identity[]): Shown {
  const times = timesIn(event, zone);
  const isHidden = !calendar.mayRead || (!calendar.isOwn && event.privacy === "private" && event.title === "Busy");
  const guest = guestIn(event, identities);
  const answer = guest && (event.participants![guest].participationStatus ?? "needs-action");
  const mayChange = calendar.mayWrite && !isHidden;
  return {
    ...times, key: keyOf(event.accountId, event.id), event, calendar, title: isHidden && !event.organizerCalendarAddress ? t("Busy") : event.title || t("(no title)"), isBar: isBar(times),
    isHidden, mayChange, mayMove: mayChange && event.isOrigin !== false, guest,
    look: event.status === "cancelled" ? "cancelled" : answer && answer !== "accepted" ? answer : undefined,
  };
}

/** All that the eye takes from its box, for who hears it. The `visible` texts lead, in their order, for who speaks them. */
export function labelOf(shown: Shown, visible: (string | false)[]): string {
  const state = shown.look === "cancelled" ? t("cancelled") : shown.look ? answerText(shown.look) : showAsNote(shown.event);
  const said = visible.flatMap((text) => (text ? text.split(" · ") : []));
  const hasHours = !shown.allDay && shown.start.toPlainDate().equals(shown.end.toPlainDate()) && said.includes(hoursText(shown));
  const when = hasHours ? dayText(shown.start.toPlainDate()) : whenText(shown);
  const details = [when, placeOf(shown.event), bookingWarning(shown.event), state, ...categoriesOf(shown.event), !shown.calendar.isOwn && shown.calendar.label];
  return [...visible, ...details.filter((text) => text && !said.includes(text))].filter(Boolean).join(", ");
}

export const fetchIdentities = async (accountId: string) => (await call<Got<Identity>>("ParticipantIdentity/get", { accountId, ids: null })).list;

export const identitiesOf = (accountId: string) => ({
  queryKey: ["ParticipantIdentity", accountId],
  queryFn: ({ queryKey }: { queryKey: QueryKey }) => withStored(queryKey, fetchIdentities(accountId), () => readRecord<Identity[]>(`identities/${accountId}`)),
  staleTime: 600_000, ...WORKS_OFFLINE,
});

/** The dates of all events between two times on the clock of `timeZone`. */
export async function datesBetween(accountId: string, after: Local, before: Local, timeZone: string, more: Patch = {}, signal?: AbortSignal) {
  const query = { filter: { after: localText(after), before: localText(before), ...more }, timeZone, expandRecurrences: true };
  return (await findAll<CalendarEvent>(EVENT, accountId, query, { timeZone }, signal)).map((event) => ({ ...event, accountId }));
}

export interface BusyPeriod { from: number; to: number; status: string }

export interface FreeBusyAnswer { busy: BusyPeriod[]; hours?: WorkingHours }

/** Returns when a user or a resource is busy, from the day `first` up to but excluding the day `end`, and its working hours. */
export async function freeBusyOf(id: string, first: Day, end: Day, zone: string, signal: AbortSignal): Promise<FreeBusyAnswer> {
  const [utcStart, utcEnd] = [first, end].map((one) => utcText(instantOf(one, zone)));
  const answer = await call<{ list: { utcStart: string; utcEnd: string; busyStatus: string }[]; workingHours?: WorkingHours }>("Principal/getAvailability", { id, utcStart, utcEnd }, { signal });
  return { busy: answer.list.map((busy) => ({ from: Date.parse(busy.utcStart), to: Date.parse(busy.utcEnd), status: busy.busyStatus })), hours: answer.workingHours };
}

export const busyPeriods = async (...request: Parameters<typeof freeBusyOf>): Promise<BusyPeriod[]> => (await freeBusyOf(...request)).busy;

type Wanted = { first: Day; last: Day } | { text: string };

async function eventsOf(accountId: string, inCalendars: string[], wanted: Wanted, zone: string, signal: AbortSignal) {
  if ("first" in wanted) return datesBetween(accountId, wanted.first.toPlainDateTime(), wanted.last.add({ days: 1 }).toPlainDateTime(), zone, { inCalendars }, signal);
  const query = { filter: { text: wanted.text, inCalendars }, sort: [{ property: "start", isAscending: false }], limit: MOST_FOUND, timeZone: zone };
  return (await findPage<CalendarEvent>(EVENT, accountId, query, { timeZone: zone }, signal)).list.map((event) => ({ ...event, accountId }));
}

const lists = (results: { data?: Identity[] }[]) => results.map(({ data }) => data);

/** What the calendars that are ticked have, by time. */
export function useEvents(calendars: Folder[] | undefined, wanted: Wanted, zone: string) {
  const visible = (calendars ?? []).filter((calendar) => calendar.isVisible !== false);
  const accounts = [...new Set(visible.map(({ accountId }) => accountId))];
  const identities = useQueries({ queries: accounts.map(identitiesOf), combine: lists });
  const query = useQuery({
    queryKey: [EVENT, "list", visible.map(({ key, mayRead }) => [key, mayRead]), JSON.stringify(wanted), zone],
    queryFn: ({ queryKey, signal }) => {
      const idsOf = (accountId: string) => visible.filter((one) => one.accountId === accountId).map(({ id }) => id);
      // all or nothing: a calendar that cannot be read must not look like a free one
      const request = Promise.all(accounts.map((accountId) => eventsOf(accountId, idsOf(accountId), wanted, zone, signal))).then((lists) => lists.flat());
      if ("text" in wanted) return request;
      noteViewed(wanted.first, wanted.last);
      return withStored(queryKey, request, () => storedEvents(visible, wanted.first, wanted.last, zone));
    },
    enabled: !!calendars, placeholderData: keepPreviousData, ...FRESH, ...WORKS_OFFLINE,
  });
  useFresh(EVENT);
  const events = useMemo(() => (query.data ?? []).flatMap((event) => {
    const calendar = visible.find(({ accountId, id }) => accountId === event.accountId && event.calendarIds[id]);
    try {
      return calendar ? [show(event, calendar, zone, identities[accounts.indexOf(event.accountId)])] : [];
    } catch {
      // times beyond all reckoning, in one event of a stranger, must not take the others away
      return [];
    }
  }).sort((a, b) => a.from - b.from || b.to - a.to), [query.data, calendars, identities, zone]);
  return { events, error: query.error, refetch: query.refetch, isLoading: !query.error && (query.isPending || query.isPlaceholderData) };
}
