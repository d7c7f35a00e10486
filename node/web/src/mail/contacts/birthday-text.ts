// Converts between birthdays and the text that users type. A birthday without a year is `--MM-DD`, as in vCard.
import { locale } from "../../shared/language";
import { formatDate, parseDate } from "../calendar/date-text";

/** This year has every day, including 29 February. */
const LEAP_YEAR = 2000;
/** `parseDate` places a two-digit year up to so many years ahead. */
const YEARS_AHEAD = 20;

export function formatBirthday(birthday: string, tag = locale): string {
  if (!birthday.startsWith("--")) return formatDate(birthday);
  const options = {
    day: "2-digit",
    month: "2-digit",
    timeZone: "UTC",
    calendar: "gregory",
    numberingSystem: "latn",
  } as const;
  return new Date(`${LEAP_YEAR}${birthday.slice(1)}`).toLocaleDateString(tag, options);
}

/** The year may be omitted, and is never in the future. */
export function parseBirthday(text: string, thisYear: number, tag = locale): string | undefined {
  if (text.match(/\d+/g)?.length === 2)
    return parseDate(text, LEAP_YEAR, tag)?.replace(/^\d+/, "-");
  const date = parseDate(text, thisYear - YEARS_AHEAD, tag);
  return date && Number(date.slice(0, 4)) <= thisYear ? date : undefined;
}
