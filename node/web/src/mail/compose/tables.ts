// Inserts a table, and adds or deletes its rows and columns.
import { t } from "../../shared/language";
import { cellAt, type MailEditor } from "./mail-editor";
import type { Choice } from "./toolbar";

type Cell = HTMLTableCellElement;
/** Changes the table of a cell, and returns the element that receives the cursor. */
type TableEdit = (cell: Cell, editor: MailEditor) => Element;

const NEW_TABLE = { rows: 3, columns: 3 };
const CELL_STYLE = "border: 1px solid #adb5bd; padding: 4px 8px; width: 120px; vertical-align: top";

const rowOf = (cell: Cell): HTMLTableRowElement => cell.closest("tr")!;
const tableOf = (cell: Cell): HTMLTableElement => cell.closest("table")!;

/** Returns the cell of each row that covers the column of `cell`. Cells that span several rows are not accounted for. */
function columnOf(cell: Cell): Cell[] {
  const column = [...rowOf(cell).cells].slice(0, cell.cellIndex).reduce((sum, one) => sum + one.colSpan, 0);
  return [...tableOf(cell).rows].flatMap((row) => {
    let end = 0;
    return [...row.cells].find((one) => (end += one.colSpan) > column) ?? [];
  });
}

function emptyCopy(cell: Cell, editor: MailEditor): Cell {
  const copy = cell.cloneNode() as Cell;
  copy.append(editor.createDefaultBlock());
  return copy;
}

function insertTable(editor: MailEditor): void {
  const table = document.createElement("table");
  const cell = document.createElement("td");
  table.style.borderCollapse = "collapse";
  cell.style.cssText = CELL_STYLE;
  while (table.rows.length < NEW_TABLE.rows) table.insertRow().append(...Array.from({ length: NEW_TABLE.columns }, () => emptyCopy(cell, editor)));
  editor.saveUndoState().insertElement(table);
  editor.moveCursorInto(table);
}

const insertRow: TableEdit = (cell, editor) => {
  const row = rowOf(cell).cloneNode() as HTMLTableRowElement;
  row.append(...[...rowOf(cell).cells].map((one) => emptyCopy(one, editor)));
  rowOf(cell).after(row);
  return row.cells[0];
};

const insertColumn: TableEdit = (cell, editor) => {
  for (const one of columnOf(cell)) one.after(Object.assign(emptyCopy(one, editor), { colSpan: 1 }));
  return cell.nextElementSibling!;
};

const deleteTable: TableEdit = (cell, editor) => {
  const line = editor.createDefaultBlock();
  tableOf(cell).replaceWith(line);
  return line;
};

const deleteRow: TableEdit = (cell, editor) => {
  const [{ rows }, row] = [tableOf(cell), rowOf(cell)];
  const neighbour = rows[row.rowIndex + 1] ?? rows[row.rowIndex - 1];
  if (!neighbour) return deleteTable(cell, editor);
  row.remove();
  return neighbour.cells[0] ?? neighbour;
};

const deleteColumn: TableEdit = (cell, editor) => {
  const [table, column] = [tableOf(cell), columnOf(cell)];
  const neighbour = cell.nextElementSibling ?? cell.previousElementSibling;
  if ([...table.rows].every(({ cells }) => cells.length <= 1)) return deleteTable(cell, editor);
  for (const one of column) {
    if (one.colSpan > 1) one.colSpan -= 1;
    else one.remove();
  }
  return neighbour ?? table.querySelector("td, th")!;
};

export function tableChoices(editor: MailEditor): Choice[] {
  const cell = cellAt(editor.getSelection());
  const edits: [string, TableEdit][] = [
    [t("Insert row below"), insertRow], [t("Insert column after"), insertColumn],
    [t("Delete row"), deleteRow], [t("Delete column"), deleteColumn], [t("Delete table"), deleteTable],
  ];
  const apply = (edit: TableEdit): void => {
    editor.saveUndoState();
    editor.moveCursorInto(edit(cell!, editor));
  };
  return [
    { label: t("Insert table"), run: () => insertTable(editor), isDisabled: !!cell },
    ...edits.map(([label, edit]) => ({ label, run: () => apply(edit), isDisabled: !cell })),
  ];
}
