// A report of the user list for spreadsheets. The server's export differs: it has the columns that the import reads.

import type { Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { rightsLabel } from "../../../shared/session";
import { type ExportColumn, saveList } from "../../parts/export-list";
import { stateLabel } from "./state-badge";

type User = Schemas["UserView"];

/** Spreadsheets recognise `2026-01-31 12:00:00` as a time in every locale. */
const utcTime = (milliseconds: number): string => new Date(milliseconds).toISOString().slice(0, 19).replace("T", " ");

const COLUMNS: ExportColumn<User>[] = [
  [t("Username"), (user) => user.name],
  [t("Full name"), (user) => user.display_name],
  [t("Address"), (user) => user.mail],
  [t("Source|of an account"), (user) => (user.mapped ? t("Directory") : t("Local"))],
  [t("Status"), stateLabel],
  [t("Mailbox size (bytes)"), (user) => user.used_bytes],
  [t("Quota (bytes)"), (user) => user.effective_quota_bytes],
  [t("Last sign-in (UTC)"), (user) => user.last_sign_on && utcTime(user.last_sign_on)],
  [t("Admin role"), (user) => (user.effective_rights === "none" ? "" : rightsLabel(user.effective_rights))],
];

export function exportUserList(users: User[]): void {
  saveList("user-list", COLUMNS, users);
}
