// Converts between ISO 8601 dates and times and the text that users type in their locale.
import { locale } from "../../shared/language";
import { parseDay } from "./time";

const dateFormat = (tag: string): Intl.DateTimeFormat => new Intl.DateTimeFormat(tag, { day: "2-digit", month: "2-digit", year: "numeric", timeZone: "UTC", calendar: "gregory", numberingSystem: "latn" });
const pad = (value: string | number): string => String(value).padStart(2, "0");

export const formatDate = (date: string): string => dateFormat(locale).format(new Date(date));
export const formatTime = (time: string): string => new Date(`1970-01-01T${time}Z`).toLocaleTimeString(locale, { timeStyle: "short", timeZone: "UTC", numberingSystem: "latn" });

/** Accepts ISO 8601 and the locale's order. The year may be omitted. A two-digit year is at most 20 years ahead. */
export function parseDate(text: string, thisYear: number, tag = locale): string | undefined {
  const numbers = /\p{L}/u.test(text) ? [] : (text.match(/\d+/g) ?? []);
  const localOrder = dateFormat(tag).formatToParts(0).map(({ type }) => type).filter((type) => type !== "literal");
  const order = numbers[0]?.length === 4 ? ["year", "month", "day"] : localOrder.filter((type) => type !== "year" || numbers.length > 2);
  if (numbers.length !== order.length) return undefined;
  const { year = String(thisYear), month, day } = Object.fromEntries(order.map((type, index) => [type, numbers[index]]));
  const century = Number(`20${year}`) > thisYear + 20 ? "19" : "20";
  return parseDay(`${year.length === 2 ? century : ""}${year}-${pad(month)}-${pad(day)}`)?.toString();
}

/** Accepts forms such as `9`, `930`, `9.30`, `21:30` and `9:30 pm`. */
export function parseTime(text: string): string | undefined {
  const [, hours, minutes = "00", half] = /^(\d{1,2}?)(?:\s*[:.h]?\s*([0-5]\d))?\s*(?:([ap])\.?\s*(?:m\.?)?)?$/i.exec(text.trim()) ?? [];
  if (!hours || Number(hours) > (half ? 12 : 23)) return undefined;
  return `${pad(half ? (Number(hours) % 12) + (half.toLowerCase() === "p" ? 12 : 0) : hours)}:${minutes}`;
}
