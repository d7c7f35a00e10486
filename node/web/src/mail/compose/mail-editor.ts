// The editing behaviour that Squire lacks for quotes and tables.
import Squire from "squire-rte";

const elementOf = (node: Node): Element => (node instanceof Element ? node : node.parentElement!);

export const cellAt = (range: Range): HTMLTableCellElement | null => elementOf(range.startContainer).closest(".compose-text :is(td, th)");

/** Whether `node` has neither text nor an image on one side of the cursor. */
function isAtEdge(cursor: Range, node: Node, side: "start" | "end"): boolean {
  const range = new Range();
  range.selectNodeContents(node);
  range[side === "start" ? "setEnd" : "setStart"](cursor.startContainer, cursor.startOffset);
  return !/[^\s\u200b]/.test(range.toString()) && !range.cloneContents().querySelector("img");
}

/** Moves the cursor out of the elements at whose edge it is, so that splitting there leaves no empty copies of them. */
function leaveEdges(cursor: Range, top: Element): void {
  // The cells of a row stay side by side.
  const row = cellAt(cursor)?.closest("tr");
  if (row && row.cells.length > 1) cursor.setStartAfter(row);
  for (let node = cursor.startContainer; top.contains(node); node = node.parentNode!) {
    if (isAtEdge(cursor, node, "end")) cursor.setStartAfter(node);
    else if (isAtEdge(cursor, node, "start")) cursor.setStartBefore(node);
    else break;
  }
  cursor.collapse(true);
}

/** Splits `top` at the cursor and puts `line` between the two halves. */
function splitAround(line: Element, cursor: Range, top: Element): void {
  leaveEdges(cursor, top);
  if (!top.contains(cursor.startContainer)) return cursor.insertNode(line);
  const list = elementOf(cursor.startContainer).closest("ol");
  const splitsItem = cursor.startContainer !== list;
  cursor.setEndAfter(top);
  const rest = cursor.extractContents();
  if (list) rest.querySelector("ol")!.start = list.start + list.children.length - Number(splitsItem);
  top.after(line, rest);
}

export class MailEditor extends Squire {
  /** Enter in quoted text starts an unquoted line, so that an answer does not look like the other person's words. */
  override splitBlock(lineBreakOnly: boolean, range: Range = this.getSelection()): Squire {
    const quote = elementOf(range.startContainer).closest('blockquote[type="cite"]');
    if (!quote || lineBreakOnly || !range.collapsed) {
      // Squire inserts a line break in a cell, and a browser does not display the last one.
      const cell = cellAt(range);
      if (cell && !cell.querySelector("div, p, li") && cell.lastChild?.nodeName !== "BR") cell.append(document.createElement("br"));
      return super.splitBlock(lineBreakOnly, range);
    }
    this.saveUndoState(range);
    const line = this.createDefaultBlock();
    splitAround(line, range, quote.closest(".compose-text > *")!);
    return this.moveCursorInto(line);
  }

  moveCursorInto(element: Element): Squire {
    const range = new Range();
    range.setStart(element.querySelector("div, p") ?? element, 0);
    element.scrollIntoView({ block: "nearest" });
    return this.setSelection(range);
  }

  /** Squire shows resize handles on a clicked image but does not select it, and the toolbar acts on the selection. */
  selectImage(image: HTMLImageElement): void {
    const range = new Range();
    range.selectNode(image);
    this.setSelection(range);
  }

  /** Squire calls this for Delete and Backspace on a clicked image, and would clear the whole paragraph. */
  override replaceWithBlankLine(range: Range = this.getSelection()): Squire {
    const { startContainer, startOffset, endContainer, endOffset } = range;
    const only = startContainer === endContainer && endOffset === startOffset + 1 && startContainer.childNodes[startOffset];
    if (!(only instanceof HTMLImageElement)) return super.replaceWithBlankLine(range);
    this.focus();
    this.selectImage(only);
    // The ordinary handler deletes only the selection, and records that for Undo.
    this.getRoot().dispatchEvent(new KeyboardEvent("keydown", { key: "Backspace", cancelable: true }));
    return this;
  }

  /** Moves between cells with Tab, and keeps Backspace and Delete from merging cells. Returns whether the key was handled. */
  handleTableKey({ key, shiftKey }: Pick<KeyboardEvent, "key" | "shiftKey">): boolean {
    const range = this.getSelection();
    const cell = cellAt(range);
    if (!cell) return false;
    if (key === "Tab") {
      const cells = [...cell.closest("table")!.rows].flatMap((row) => [...row.cells]);
      const next = cells[cells.indexOf(cell) + (shiftKey ? -1 : 1)];
      return !!next && !!this.moveCursorInto(next);
    }
    if (!range.collapsed || (key !== "Backspace" && key !== "Delete")) return false;
    const isBackward = key === "Backspace";
    const line = [...cell.querySelectorAll("div, p, li")].at(isBackward ? 0 : -1) ?? cell;
    const isInOuterLine = range.startContainer === cell || line.contains(range.startContainer);
    const hasSpaceOrBreak = !!range.startContainer.nodeValue?.[range.startOffset - Number(isBackward)] || line.querySelectorAll("br").length > 1;
    return isInOuterLine && !hasSpaceOrBreak && isAtEdge(range, cell, isBackward ? "start" : "end");
  }
}
