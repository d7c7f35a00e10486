// Converts between instants and local times in the user's time zone, for scheduled sending.
import { timeZone } from "../preferences";

export const DAY = 24 * 3600_000;

/** Returns the local date and time in ISO 8601 format, without seconds. */
export const clockAt = (time: number): string => new Date(time).toLocaleString("sv-SE", { timeZone: timeZone() }).replace(" ", "T").slice(0, 16);

export function momentOf(clock: string): Date {
  const wanted = Date.parse(`${clock}Z`);
  const nearer = (guess: number) => guess + wanted - Date.parse(`${clockAt(guess)}Z`);
  return new Date(Number.isNaN(wanted) ? wanted : nearer(nearer(wanted)));
}

/** Tomorrow morning and afternoon, and the morning of the next Monday. */
export function usualTimes(): Date[] {
  const today = Date.parse(clockAt(Date.now()).slice(0, 10));
  const at = (days: number, time: string) => momentOf(`${new Date(today + days * DAY).toISOString().slice(0, 10)}T${time}`);
  const toMonday = 7 - ((new Date(today).getUTCDay() + 6) % 7);
  return [at(1, "08:00"), at(1, "13:00"), ...(toMonday > 1 ? [at(toMonday, "08:00")] : [])];
}
