// Decides when the stored calendars, contacts and attachments are brought up to date.
import { onSign } from "../jmap/client";
import { onNews } from "../jmap/news";
import { reachable, signedOff } from "../shell/state";
import { pruneAttachments } from "./attachments";
import { exclusively } from "./record-store";
import { mayKeep } from "./shelf";
import { syncDrafts } from "./stored-drafts";
import { viewedMonths } from "./stored-events";
import { syncInvitations } from "./sync-invitations";
import { syncRecords } from "./sync-records";

/** The date advances, and some changes cause no push event. */
const INTERVAL = 15 * 60_000;

/** Calls `schedule` whenever the stored data may be outdated. */
export function watchForChanges(schedule: () => void): void {
  let sessionState: string | undefined;
  onSign("session", (state) => {
    if (state !== sessionState) schedule();
    sessionState = state;
  });
  onNews(["Calendar", "CalendarEvent", "AddressBook", "ContactCard"], schedule);
  for (const source of [reachable, signedOff, viewedMonths]) source.subscribe(schedule);
  setInterval(schedule, INTERVAL);
}

async function whileConnected(work: () => Promise<void>): Promise<void> {
  if (reachable.get() && !signedOff.get() && mayKeep()) await exclusively("sync", work);
}

export const sync = (): Promise<void> => whileConnected(() => syncRecords().then(pruneAttachments));
/** Updates what depends on the stored messages. */
export const syncMessages = (): Promise<void> =>
  whileConnected(() => pruneAttachments().then(syncInvitations).then(syncDrafts));
