import { Checkbox, Group } from "@mantine/core";

import { t } from "../language";

export interface ServiceName {
  value: string;
  label: string;
}

/** What an application password can be for. */
export const PROGRAMS: ServiceName[] = [
  { value: "imap", label: t("Mail (IMAP)") },
  { value: "pop3", label: t("Mail (POP3)") },
  { value: "smtp", label: t("Sending (SMTP)") },
  { value: "ldap", label: t("Address book") },
  { value: "dav", label: t("Calendars and contacts") },
  { value: "jmap", label: t("Webmail and JMAP") },
  { value: "activesync", label: "Exchange ActiveSync" },
  { value: "ews", label: "Exchange Web Services" },
  { value: "nntp", label: t("Newsgroups (NNTP)") },
];

/** Where a program can name whose mailbox it wants. Those of calendars, JMAP, ActiveSync, EWS and NNTP cannot. */
export const FOR_OTHERS: ServiceName[] = PROGRAMS.filter((one) => !["dav", "jmap", "activesync", "ews", "nntp"].includes(one.value));

/** What an access rule can be about. */
export const SERVICES: ServiceName[] = [...PROGRAMS, { value: "http", label: t("Web and API (HTTP)") }];

/** Services in words. The API says "all" by an empty list. */
export function servicesLabel(services: string[]): string {
  if (services.length === 0) return t("All services");
  return services.map((word) => SERVICES.find((one) => one.value === word)?.label ?? word).join(", ");
}

/** Ticks for a list of the API: all of them for an empty one. */
export function ticked(services: string[], of: ServiceName[]): string[] {
  return services.length === 0 ? of.map((one) => one.value) : services;
}

/** The list of the API for ticks. */
export function chosen(ticks: string[], of: ServiceName[]): string[] {
  return ticks.length === of.length ? [] : ticks;
}

export function ServiceChoice(props: {
  label: string;
  of: ServiceName[];
  ticks: string[];
  set: (ticks: string[]) => void;
  readOnly?: boolean;
  error?: string;
}) {
  return (
    <Checkbox.Group label={props.label} value={props.ticks} onChange={props.set} error={props.error ?? (props.ticks.length === 0 && t("Choose at least one"))}>
      <Group mt={6} mb={4}>
        {props.of.map((one) => <Checkbox key={one.value} value={one.value} label={one.label} disabled={props.readOnly} />)}
      </Group>
    </Checkbox.Group>
  );
}
