// What is usual for the servers that people come from.

import type { Schemas } from "../../../shared/api/client";

export type By = Schemas["MigrationSignOn"]["by"];

export interface Preset {
  label: string;
  host?: string;
  /** Whose password may open the mailboxes; the first is proposed. */
  by: By[];
  /** Where calendars and contacts are; HOST stands for the server. */
  dav?: string;
  about: string;
}

export const SIGN_ON: Record<By, string> = {
  own: "Each person's own password",
  administrator: "An administrator who acts for each person",
  master: "A master user (person*master)",
  exchange: "An account with full access to the mailboxes",
  kerio: "The master password",
  microsoft: "A registered application",
};

export const OTHER: Preset = { label: "Another IMAP server", by: ["own", "administrator", "master", "exchange", "kerio", "microsoft"], about: "Any server that speaks IMAP." };

export const PRESETS: Preset[] = [
  { label: "Exchange", by: ["exchange", "own"], about: "Its IMAP service must be started. Calendars and contacts come as files that Outlook exports." },
  { label: "Kerio Connect", by: ["kerio", "own"], dav: "https://HOST/", about: "The master password must be allowed for the addresses of the nodes. Calendars and contacts need each person's own password, or come with the files of its store." },
  { label: "Dovecot", by: ["administrator", "master", "own"], about: "The administrator is a master user of Dovecot." },
  { label: "Zimbra", by: ["administrator", "own"], dav: "https://HOST/dav/{name}/", about: "A global administrator opens all mailboxes." },
  { label: "Gmail", host: "imap.gmail.com", by: ["own"], about: "Each person gives an app password. Calendars and contacts come as files that Google exports." },
  { label: "Microsoft 365", host: "outlook.office365.com", by: ["microsoft"], about: "The application needs the permission IMAP.AccessAsApp, and full access to the mailboxes. Calendars and contacts come as files that Outlook exports." },
  OTHER,
];
