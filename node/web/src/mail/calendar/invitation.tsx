// Above a message that carries an event: when and where, what is in its way, and the answer.
import { Button, Group, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useRouter } from "@tanstack/react-router";
import { lazy, useState } from "react";

import { t } from "../../shared/language";
import { useFolders } from "../groupware/folders";
import { Failure, useAction } from "../groupware/parts";
import { changing, create, findAll, FRESH, useFresh } from "../groupware/records";
import { Optional } from "../inbox/reading/optional";
import { ownAccount } from "../jmap/session";
import { withStored, WORKS_OFFLINE } from "../offline/fallback";
import { readRecord } from "../offline/record-store";
import { useStoredTime } from "../offline/stored-notice";
import { timeZone } from "../preferences";
import { reachable } from "../shell/state";
import { Attachments } from "./attachments";
import { answer, applyUpdate, removeEvent, seriesOf } from "./changes";
import { addressOf, type Answer, type CalendarEvent, datesBetween, EVENT, guestIn, identitiesOf } from "./events";
import { Answers, Fact, Guests, NoteField, WhenAndWhere } from "./facts";
import { uninvitedAttendee } from "./forwarded";
import { JoinMeeting } from "./join";
import { OfflineInvitation } from "./offline-invitation";
import { eventIn, invitationKey, type InvitationSource } from "./parse-invitation";
import { ProposalDecision } from "./proposal-decision";
import { eventOfCounter } from "./proposals";
import { knownZone, localOf, timesIn } from "./time";
import { UninvitedReply } from "./uninvited-reply";
import { hoursText } from "./words";

const ProposeDialog = lazy(() => import("./propose-dialog"));
const PublishedList = lazy(() => import("./published-list"));

interface Props extends InvitationSource { sender: string }

/** So far, in milliseconds, a long event is held against others. */
const MONTH = 31 * 86_400_000;

/** The event of the message in the calendar: one date of its series, if the message is about one. */
async function eventOf(accountId: string, uid: string, sent: CalendarEvent | null | undefined, zone: string): Promise<CalendarEvent | null> {
  const [whole] = await findAll<CalendarEvent>(EVENT, accountId, { filter: { uid } });
  if (!whole || !sent?.recurrenceId) return whole ? { ...whole, accountId } : null;
  const { start } = timesIn(sent, zone);
  const dates = await datesBetween(accountId, start.subtract({ days: 1 }), start.add({ days: 1 }), zone, { uid });
  return dates.find(({ recurrenceId }) => recurrenceId === sent.recurrenceId) ?? (whole.recurrenceRule ? null : { ...whole, accountId });
}

function isReadable(event: CalendarEvent, zone: string): boolean {
  try {
    return timesIn(event, zone).end.year < 10_000;
  } catch {
    return false;
  }
}

export default function Invitation(props: Props) {
  const { uid, blobId } = props.invitation;
  const method = props.invitation.method?.toLowerCase();
  const isCounter = method === "counter";
  const zone = knownZone(timeZone()) ?? "UTC";
  const { history } = useRouter();
  const { folders } = useFolders("Calendar");
  const message = useQuery({
    queryKey: ["invitation", props.accountId, blobId, uid], staleTime: Infinity, ...WORKS_OFFLINE,
    queryFn: ({ queryKey }) => withStored(queryKey, eventIn(props), () => readRecord(invitationKey(props))),
  });
  const isFromStorage = useStoredTime("invitation") !== undefined;
  const isReachable = reachable.use();
  const { event: sent, published = [], owner } = message.data ?? {};
  // an invitation to a shared mailbox is answered in its calendar
  const accounts = owner ? [owner.accountId] : [props.accountId, ownAccount()];
  const calendar = accounts.flatMap((id) => folders?.filter((one) => one.accountId === id && one.mayWrite) ?? [])[0];
  const accountId = calendar?.accountId;
  const stored = useQuery({
    queryKey: [EVENT, "invited", accountId, uid, blobId], enabled: !!calendar && !message.isPending, ...FRESH,
    queryFn: () => (isCounter && sent ? eventOfCounter(accountId, sent, zone) : eventOf(accountId, uid, sent, zone)),
  });
  const identities = useQuery({ ...identitiesOf(accountId), enabled: !!calendar }).data;
  const event = (isCounter ? [sent] : [stored.data, sent]).find((one) => one && isReadable(one, zone));
  const times = event && timesIn(event, zone);
  const isCancelled = event?.status === "cancelled" || (method === "cancel" && !stored.data);
  const others = useQuery({
    queryKey: [EVENT, "beside", accountId, times?.from, times?.to],
    queryFn: () => datesBetween(accountId, times!.start, localOf(Math.min(times!.to + 1000, times!.from + MONTH), zone), zone),
    enabled: !!calendar && !!times && !isCancelled && method !== "reply", ...FRESH,
  }).data;
  useFresh(EVENT);
  const action = useAction();
  const [note, setNote] = useState("");
  const [isProposing, setProposing] = useState(false);
  if ((isFromStorage || !isReachable) && !message.isPending && stored.data === undefined) {
    const events = (published.length > 1 ? published : [sent]).filter((one): one is CalendarEvent => !!one && isReadable(one, zone));
    return events.length > 0 ? <OfflineInvitation events={events} method={method} ownerName={owner?.name} zone={zone} /> : <Failure error={message.error} again={message.refetch} />;
  }
  if (message.isPending || (calendar && stored.isPending)) return <div className="cal-invitation gw-dim" role="status">{t("Loading the invitation…")}</div>;
  if (published.length > 1) {
    const events = published.filter((one) => isReadable(one, zone)).sort((a, b) => timesIn(a, zone).from - timesIn(b, zone).from);
    return <PublishedList events={events} unreadable={published.length - events.length} calendars={folders ?? []} defaultCalendar={calendar} zone={zone} />;
  }
  if (!event || !times) return <Failure error={message.error && stored.error} again={stored.refetch} />;

  const isClosed = !!owner && !!folders && !calendar;
  const guest = guestIn(event, identities);
  const takesTime = (one: CalendarEvent) => one.uid !== uid && one.status !== "cancelled" && one.freeBusyStatus !== "free"
    && one.participants?.[guestIn(one, identities) ?? ""]?.participationStatus !== "declined" && isReadable(one, zone) && timesIn(one, zone).from < times.to;
  const conflicts = others?.filter(takesTime);
  // Only a request that the resource has stored can be approved.
  const isUnbooked = !!owner?.isResource && !stored.data;
  const needsApproval = !!owner?.isResource && !isCancelled && !!guest && stored.data?.participants?.[guest]?.participationStatus === "tentative";
  const isOpen = !!calendar && !isUnbooked && !isCounter && !isCancelled && !stored.error && (!!stored.data || (["request", "publish", undefined].includes(method) && !event.recurrenceId));
  const uninvited = isOpen && method === "request" && identities && !guest && !stored.data ? uninvitedAttendee(event, identities) : undefined;
  const add = async (more?: Partial<CalendarEvent>) => {
    const id = await changing(EVENT, () => create(EVENT, accountId, { ...event, ...more, calendarIds: { [calendar.id]: true } }));
    return seriesOf({ ...event, accountId, id, baseEventId: null });
  };
  const store = async (): Promise<[CalendarEvent, string]> => {
    const there = stored.data ?? (await add(uninvited && { participants: { ...event.participants, uninvited } }));
    return [there, guestIn(there, identities) ?? guest!];
  };
  const reply = async (status: Answer) => {
    await answer(...(await store()), status, "one", note);
    setNote("");
  };
  const age = stored.data && sent ? (sent.sequence ?? 0) - (stored.data.sequence ?? 0) : 0;
  const remark = isCancelled ? t("This event is cancelled.")
    : isClosed ? undefined
    : method === "cancel" ? (owner ? t("The message cancels this event, but the calendar of {name} still has it.", { name: owner.name })
      : t("The message cancels this event, but your calendar still has it."))
    : method === "reply" || isCounter ? undefined
    : method === "declinecounter" ? t("The organiser has declined your proposal of a new time.")
    : !stored.data && event.recurrenceId ? (owner ? t("This event belongs to a series that is not in the calendar of {name}. Respond to the invitation to the series, or contact the organiser.", { name: owner.name })
      : t("This event belongs to a series that is not in your calendar. Respond to the invitation to the series, or contact the organiser."))
    : age < 0 ? t("The event has changed since this message was sent. The current version is shown.")
    : age > 0 && owner ? t("This message contains an update that was not applied to the calendar of {name}. Apply it only if you trust the sender.", { name: owner.name })
    : age > 0 ? t("This message contains an update that was not applied to your calendar. Apply it only if you trust the sender.") : undefined;
  const update = isOpen && method === "request" && age > 0 && guest && isReadable(sent!, zone) ? sent : null;
  return (
    <section className="cal-invitation" aria-label={t("Invitation")}>
      <Text fw={600} dir="auto" className="gw-text">{event.title || t("(no title)")}</Text>
      {owner && <Text size="sm" fw={500}>{t("Received for {name}", { name: owner.name })}</Text>}
      {needsApproval && <Text size="sm" fw={500}>{t("This booking needs your approval. Respond here or in the calendar of {name}.", { name: owner?.name ?? "" })}</Text>}
      {isClosed && <Text size="sm">{t("You do not have permission to edit this person's calendar.")}</Text>}
      {remark && <Text size="sm" fw={500} c="var(--mantine-color-error)">{remark}</Text>}
      {isCounter && <Text size="sm" fw={500}>{t("Proposed time:")}</Text>}
      <WhenAndWhere event={event} zone={zone} />
      {!isCancelled && method !== "reply" && !isCounter && <JoinMeeting event={event} />}
      {update && <><Text size="sm" fw={500}>{t("After the update:")}</Text><WhenAndWhere event={update} zone={zone} /></>}
      {method === "reply" && <Guests event={event} />}
      {method === "reply" && event === stored.data && sent && isReadable(sent, zone) && <UninvitedReply reply={sent} stored={event} sender={props.sender} zone={zone} />}
      <Attachments accountId={event === stored.data ? accountId : props.accountId} links={event.links} />
      {conflicts && !isCancelled && (
        <Fact icon="calendar">
          {conflicts.length === 0 && (event.recurrenceRule ? t("No conflicts with the first event.") : t("No conflicts."))}
          {conflicts.slice(0, 5).map((one) => (
            <div key={one.id} className="cal-conflict">
              {t("Conflicts with: {title}", { title: one.title || t("(no title)") })}{!one.showWithoutTime && `, ${hoursText(timesIn(one, zone))}`}
            </div>
          ))}
        </Fact>
      )}
      {isCounter && !stored.error && !isClosed && <ProposalDecision counter={event} stored={stored.data} calendar={calendar} sender={props.sender} zone={zone} />}
      {uninvited && <Text size="sm">{t("{name} is not on the guest list. The organiser receives a response, but decides whether to add the guest.", { name: uninvited.name || addressOf(uninvited.calendarAddress) })}</Text>}
      {isOpen && (guest || uninvited) && <NoteField value={note} onChange={setNote} />}
      {isOpen && guest && !owner?.isResource && event.recurrenceRule && <Text size="xs" c="dimmed">{t("To propose a new time for one date, open that date in the calendar.")}</Text>}
      <Failure error={action.error ?? stored.error} />
      <Group gap="xs">
        {isOpen && (guest || uninvited) && <Answers status={stored.data && guest ? event.participants![guest].participationStatus : undefined} onAnswer={(status) => action.run(() => reply(status))} />}
        {isOpen && guest && !owner?.isResource && !event.recurrenceRule && <Button size="xs" variant="default" onClick={() => setProposing(true)}>{t("Propose a new time")}</Button>}
        {update && <Button size="xs" onClick={() => action.run(() => applyUpdate(event, update, guest!))}>{t("Apply the update")}</Button>}
        {isOpen && identities && !guest && !stored.data && <Button size="xs" variant={uninvited && "default"} onClick={() => action.run(add)}>{t("Add to the calendar")}</Button>}
        {stored.data && (isCancelled || method === "cancel") && guest && (
          <Button size="xs" variant="default" onClick={() => action.run(() => removeEvent(stored.data!, "one"))}>{t("Remove from the calendar")}</Button>
        )}
        <Button size="xs" variant="default" onClick={() => history.push(`/calendar/day/${times.start.toPlainDate()}`)}>{t("Show the day")}</Button>
      </Group>
      {isProposing && guest && <Optional><ProposeDialog event={event} guest={guest} zone={zone} store={stored.data ? undefined : store} onClose={() => setProposing(false)} /></Optional>}
    </section>
  );
}
