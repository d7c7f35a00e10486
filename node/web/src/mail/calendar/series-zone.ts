import { knownZone, type Timing, timesIn } from "./time";

/**
 * Returns the zone in which a recurrence rule counts its days, if the occurrence falls on another day for the reader. Otherwise the rule needs no explanation.
 */
export function zoneOfRule(occurrence: Timing, readersZone: string): string | undefined {
  const zone = knownZone(occurrence.timeZone);
  const dayIn = (name: string): string => timesIn(occurrence, name).start.toPlainDate().toString();
  return zone && dayIn(zone) !== dayIn(readersZone) ? zone : undefined;
}
