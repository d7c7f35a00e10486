// Converts between instants and local times without the Temporal polyfill, which only the calendar loads.

export const DAY = 24 * 3600_000;

/** Returns the date and time in a time zone, in ISO 8601 format and without seconds. */
export const toLocalTime = (instant: number, timeZone: string): string => new Date(instant).toLocaleString("sv-SE", { timeZone }).replace(" ", "T").slice(0, 16);

/** The inverse of `toLocalTime`. Invalid text gives an invalid date. */
export function fromLocalTime(local: string, timeZone: string): Date {
  const wanted = Date.parse(`${local}Z`);
  const nearer = (guess: number) => guess + wanted - Date.parse(`${toLocalTime(guess, timeZone)}Z`);
  const instant = nearer(nearer(wanted));
  // For a time that a clock change skips, the guesses alternate between both sides of the gap.
  return new Date(Math.max(instant, nearer(instant)));
}

/** The time zone that the user has chosen. Without one, times are shown in the browser's. */
export let chosenZone = (): string | undefined => undefined;

export function followTimeZone(source: typeof chosenZone): void {
  chosenZone = source;
}
