// Calendar files that publish events instead of inviting to one (RFC 5546, section 3.2.1).
import type { Attached } from "../inbox/reading/details";
import type { CalendarEvent } from "./events";

/** An event as `CalendarEvent/parse` returns it. */
export type ParsedEvent = CalendarEvent & { method?: string };

/** The server parses all files in one request, whose size is limited. */
const MAX_FURTHER_FILES = 10;
const MAX_FURTHER_FILE_SIZE = 100_000;

export function isPublished(method: string | null | undefined): boolean {
  return !method || method.toLowerCase() === "publish";
}

/** Returns the blob IDs of the calendar files other than `first`. A booking may have one per flight. */
export function furtherCalendarFiles(files: Attached[], first: string): string[] {
  return files
    .filter(({ type, name }) => type === "text/calendar" || /\.ics$/i.test(name ?? ""))
    .filter(({ blobId, size }) => blobId !== first && size <= MAX_FURTHER_FILE_SIZE)
    .slice(0, MAX_FURTHER_FILES)
    .map(({ blobId }) => blobId);
}

/** Returns each published event once, because a message often contains the same file twice. */
export function publishedEvents(events: ParsedEvent[]): ParsedEvent[] {
  const published = events.filter(({ method, start }) => isPublished(method) && start);
  return [...new Map(published.map((event) => [event.uid, event])).values()];
}
