import { locale, t } from "./language";
import { chosenZone } from "./local-time";

/** Bytes as people read them. */
export function bytes(count: number | null | undefined): string {
  if (count === null || count === undefined) return "—";
  const units = [t("bytes|size"), "KB", "MB", "GB", "TB"];
  let value = count;
  let unit = 0;
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    unit += 1;
  }
  return `${unit === 0 ? value : value.toLocaleString(locale, { minimumFractionDigits: 1, maximumFractionDigits: 1, useGrouping: false })} ${units[unit]}`;
}

/** A moment in the user's language and time zone. */
export function when(milliseconds: number, timeStyle: "short" | "medium" = "medium"): string {
  return new Date(milliseconds).toLocaleString(locale, { dateStyle: "medium", timeStyle, timeZone: chosenZone() });
}

/** A span of time in its two largest units. */
export function span(milliseconds: number): string {
  const minutes = Math.floor(milliseconds / 60_000);
  const [days, hours] = [Math.floor(minutes / 1440), Math.floor((minutes % 1440) / 60)];
  if (days > 0) return `${days} d ${hours} h`;
  if (hours > 0) return `${hours} h ${minutes % 60} min`;
  return `${minutes} min`;
}

/** Lines of a text field as a list. */
export function lines(text: string): string[] {
  return text.split(/[\n,;]/).map((line) => line.trim()).filter((line) => line !== "");
}

/** Inserts an apostrophe wherever a spreadsheet program could read the start of a formula. The rule is that of `escape_formulas` in `node/lib/import/src/spreadsheet.rs`. */
export function escapeFormulas(cell: string): string {
  return cell.replace(/[^,\t\r\n]+/g, (piece: string): string => (/^[\s'"]*[-=+@＝＋－＠]/.test(piece) ? `'${piece}` : piece));
}

/** Lets the browser save a text as a file. */
export function saveText(name: string, text: string) {
  const address = URL.createObjectURL(new Blob([text], { type: "text/plain;charset=utf-8" }));
  const link = document.createElement("a");
  link.href = address;
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(address), 10_000);
}
