// Opens a message in a window of its own.
import type { MouseEvent } from "react";

import { t } from "../../../shared/language";
import { notify } from "../../notices";
import { type Account, type Email, folderOf } from "../data/account";
import type { Row } from "../data/listing";
import { addressOf } from "../place";

const FEATURES = "popup,width=920,height=760";

/** The windows that this tab has opened, by account and message. */
const windows = new Map<string, { popup: Window; address: string }>();

/** The user can follow a link in the window to another page. */
function isShowing(popup: Window, address: string): boolean {
  try {
    const { href } = popup.location;
    return !popup.closed && (href === "about:blank" || href === location.origin + address);
  } catch {
    return false;
  }
}

export function openInWindow(account: Account, email: Email): void {
  const key = `${account.id} ${email.id}`;
  const known = windows.get(key);
  if (known && isShowing(known.popup, known.address)) return known.popup.focus();
  const folder = account.folder(folderOf(email));
  const address = addressOf({
    accountId: account.id,
    folder: folder?.role ?? folder?.id ?? "inbox",
    emailId: email.id,
    view: "window",
  });
  const popup = open(address, "_blank", FEATURES);
  if (!popup) {
    const text = t("The browser blocked the window. Allow pop-ups for this site.");
    return void notify({ text, isError: true });
  }
  // The window gets a copy of this tab's unsaved notes, and would save them a second time.
  popup.sessionStorage.clear();
  windows.set(key, { popup, address });
}

/** Ignores a double click that selects rows or hits a button, and drafts, which open in the editor. */
export function openRowInWindow(row: Row | undefined, click?: MouseEvent): void {
  if (click?.shiftKey || click?.ctrlKey || click?.metaKey) return;
  if (click && (click.target as Element).closest("[data-do]")) return;
  if (row?.email && !row.email.keywords.$draft) openInWindow(row.account, row.email);
}
