// A user who receives a forwarded invitation is not among its attendees, but may still reply
// (RFC 5546, section 3.2.2.6).
import type { CalendarEvent, Identity, Participant } from "./events";

/** Returns the attendee to add for the reply, or nothing if the event has no organiser to reply to. */
export function uninvitedAttendee(
  event: CalendarEvent,
  identities: Identity[],
): Participant | undefined {
  const organiser = event.organizerCalendarAddress?.toLowerCase();
  const isOrganiser = identities.some(
    ({ calendarAddress }) => calendarAddress.toLowerCase() === organiser,
  );
  const identity = identities.find(({ isDefault }) => isDefault) ?? identities[0];
  if (!organiser || isOrganiser || !identity) return undefined;
  const { name, calendarAddress } = identity;
  return {
    "@type": "Participant",
    name,
    calendarAddress,
    roles: { optional: true },
    participationStatus: "needs-action",
  };
}

/**
 * Returns the attendee of a reply if the organiser's event does not list that person. Only the
 * address in the From field counts, so that nobody replies for another.
 */
export function uninvitedSender(
  reply: CalendarEvent,
  stored: CalendarEvent,
  sender: string,
): Participant | undefined {
  const isOrganiser = !!stored.organizerCalendarAddress && stored.isOrigin !== false;
  const senderIn = ({ participants }: CalendarEvent) =>
    Object.values(participants ?? {}).find(
      ({ calendarAddress }) => calendarAddress?.toLowerCase() === `mailto:${sender.toLowerCase()}`,
    );
  if (!isOrganiser || stored.status === "cancelled" || senderIn(stored)) return undefined;
  return senderIn(reply);
}
