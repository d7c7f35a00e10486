// Saves the rows of a list as a report for spreadsheets.

import { escapeFormulas, saveText } from "../../shared/format";

type Cell = string | number | null | undefined;

export type ExportColumn<T> = [title: string, cell: (row: T) => Cell];

function csvField(cell: Cell): string {
  const text = escapeFormulas(String(cell ?? ""));
  return /[;"\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

export function saveList<T>(name: string, columns: ExportColumn<T>[], items: T[]): void {
  const rows = [
    columns.map(([title]) => title),
    ...items.map((item) => columns.map(([, cell]) => cell(item))),
  ];
  const csv = rows.map((row) => `${row.map(csvField).join(";")}\r\n`).join("");
  // Excel recognises UTF-8 only by the byte order mark.
  saveText(`${name}-${new Date().toISOString().slice(0, 10)}.csv`, `\uFEFF${csv}`);
}
