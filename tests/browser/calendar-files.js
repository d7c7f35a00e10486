// iCalendar files for test messages.

/** Each event is a list of content lines. */
export function calendarFile(method, ...events) {
  const components = events.flatMap((lines) => [
    "BEGIN:VEVENT",
    "DTSTAMP:20250101T000000Z",
    ...lines,
    "END:VEVENT",
  ]);
  return [
    "BEGIN:VCALENDAR",
    "VERSION:2.0",
    "PRODID:test",
    `METHOD:${method}`,
    ...components,
    "END:VCALENDAR",
    "",
  ].join("\r\n");
}

/** Returns an entry for the `files` of a message. */
export const calendarPart = (bytes, name = "event.ics") => ({ name, type: "text/calendar", bytes });
