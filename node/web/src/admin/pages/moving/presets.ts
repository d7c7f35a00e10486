// What is usual for the servers that people come from.

import type { Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";

export type By = Schemas["MigrationLogin"]["by"];

export interface Preset {
  label: string;
  host?: string;
  /** Whose password may open the mailboxes; the first is proposed. */
  by: By[];
  /** Where calendars and contacts are; HOST stands for the server. */
  dav?: string;
  /** Whether the server’s files are proposed as a second source. */
  hasStore?: boolean;
  about: string;
}

export const SIGN_ON: Record<By, string> = {
  own: t("Each user’s own password"),
  administrator: t("Administrator who impersonates each user"),
  master: t("Master user (user*master)"),
  exchange: t("Account with full access to the mailboxes"),
  kerio: t("Master password"),
  microsoft: t("Registered application"),
};

export const OTHER: Preset = { label: t("Other IMAP server"), by: ["own", "administrator", "master", "exchange", "kerio", "microsoft"], about: t("Any server that supports IMAP.") };

export const PRESETS: Preset[] = [
  { label: "Exchange", by: ["exchange", "own"], about: t("The Exchange IMAP service must be running. Add Exchange Web Services for calendars, contacts, permissions and rules.") },
  { label: "Kerio Connect", by: ["kerio", "own"], hasStore: true, dav: "https://HOST/", about: t("The master password must be allowed for the nodes’ IP addresses. Mail is copied over IMAP. Under Files, enter the location of the Kerio store, which provides calendars, contacts, tasks, notes and filters.") },
  { label: "Dovecot", by: ["administrator", "master", "own"], about: t("The administrator must be a Dovecot master user.") },
  { label: "Zimbra", by: ["administrator", "own"], dav: "https://HOST/dav/{name}/", about: t("A global administrator can open all mailboxes.") },
  { label: "Gmail", host: "imap.gmail.com", by: ["own"], about: t("Each user must provide an app password. Calendars and contacts are migrated from files exported by Google.") },
  { label: "Microsoft 365", host: "outlook.office365.com", by: ["microsoft"], about: t("The application needs the permission IMAP.AccessAsApp, and full access to the mailboxes. Calendars and contacts are migrated from files exported by Outlook.") },
  OTHER,
];
