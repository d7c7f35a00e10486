// An event can end in another time zone than it starts in. Its duration still defines the end, and
// `endTimeZone` only selects the clock on which the end is typed and shown.
import { instantOf, knownZone, type Local, localOf } from "./time";

/** Converts a local time between zones. It is unchanged if either zone is missing or unknown. */
export function convertTime(time: Local, from: string | null, to: string | null): Local {
  const source = knownZone(from);
  const target = knownZone(to);
  return source && target && source !== target ? localOf(instantOf(time, source), target) : time;
}

interface EndFields {
  /** On the clock of `zone`. */
  end: Local;
  zone: string | null;
  endZone: string | null;
}

/** Returns the end on the clock of its own zone. */
export function localEnd({ end, zone, endZone }: EndFields): Local {
  return convertTime(end, zone, endZone);
}

/** Changes a zone or the typed end. The times keep their readings, as they are copied from a ticket. */
export function withZones(fields: EndFields, change: Partial<EndFields>): EndFields {
  const { zone, endZone } = { ...fields, ...change };
  const end = convertTime(change.end ?? localEnd(fields), endZone, zone);
  return { end, zone, endZone: zone && endZone !== zone ? endZone : null };
}
