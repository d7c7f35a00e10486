// Reads the events that a message carries.
import type { Attached } from "../inbox/reading/details";
import { call } from "../jmap/client";
import type { CalendarEvent } from "./events";
import { furtherCalendarFiles, isPublished, publishedEvents } from "./published";

export interface InvitationSource {
  accountId: string;
  files: Attached[];
  invitation: { uid: string; method: string | null; blobId: string };
}

/** The account for which the user handles the message as a delegate, or as the manager of a resource. */
interface Owner {
  accountId: string;
  name: string;
  isResource: boolean;
}
interface Parsed {
  parsed: Record<string, CalendarEvent[]> | null;
  receivedFor?: Record<string, Owner>;
}

export interface ParsedInvitation {
  event: CalendarEvent | null;
  published: CalendarEvent[];
  owner?: Owner;
}

/** The key of the result among the records that are stored for offline use. */
export const invitationKey = ({ accountId, invitation }: InvitationSource): string =>
  `invitations/${accountId}/${invitation.blobId}`;

/** The event as the message has it. */
export async function eventIn({
  accountId,
  files,
  invitation: { uid, method, blobId },
}: InvitationSource): Promise<ParsedInvitation> {
  const blobIds = [blobId, ...(isPublished(method) ? furtherCalendarFiles(files, blobId) : [])];
  const { parsed, receivedFor } = await call<Parsed>("CalendarEvent/parse", { accountId, blobIds });
  const published = isPublished(method) ? publishedEvents(Object.values(parsed ?? {}).flat()) : [];
  return {
    event: parsed?.[blobId]?.find((event) => event.uid === uid && event.start) ?? null,
    published,
    owner: receivedFor?.[blobId],
  };
}
