// Converts between instants and local times in the user's time zone, for scheduled sending.
import { DAY, fromLocalTime, toLocalTime } from "../../shared/local-time";
import { timeZone } from "../preferences";

export const clockAt = (time: number): string => toLocalTime(time, timeZone());
export const momentOf = (clock: string): Date => fromLocalTime(clock, timeZone());

/** Tomorrow morning and afternoon, and the morning of the next Monday. */
export function usualTimes(): Date[] {
  const today = Date.parse(clockAt(Date.now()).slice(0, 10));
  const at = (days: number, time: string) => momentOf(`${new Date(today + days * DAY).toISOString().slice(0, 10)}T${time}`);
  const toMonday = 7 - ((new Date(today).getUTCDay() + 6) % 7);
  return [at(1, "08:00"), at(1, "13:00"), ...(toMonday > 1 ? [at(toMonday, "08:00")] : [])];
}
