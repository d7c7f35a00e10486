// The protocols with which a user may sign in, and the date on which the account expires.

import { MultiSelect, SimpleGrid, Stack, Switch, Text, TextInput, Title } from "@mantine/core";
import { type ReactElement, useState } from "react";

import type { Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { fieldError } from "../../../shared/parts/feedback";
import type { ProfileForm } from "./profile";

type User = Schemas["UserView"];
export type Protocols = Record<string, boolean>;

export const PROTOCOLS = [
  { value: "http", label: t("Webmail and admin console") },
  { value: "jmap", label: t("JMAP clients") },
  { value: "imap", label: "IMAP, ManageSieve" },
  { value: "pop3", label: "POP3" },
  { value: "smtp", label: t("SMTP submission") },
  { value: "dav", label: "CalDAV, CardDAV" },
  { value: "activesync", label: "ActiveSync" },
  { value: "ews", label: "EWS" },
  { value: "ldap", label: "LDAP" },
  { value: "nntp", label: "NNTP" },
];

interface FieldProps {
  form: ProfileForm;
  user: User;
  readOnly: boolean;
}

export function ProtocolFields({ form, user, readOnly }: FieldProps): ReactElement {
  const { protocols } = form.profile;
  const lastSignIn = (protocol: string): string => {
    const time = user.last_sign_ins?.[protocol];
    return time ? t("Last sign-in: {time}", { time: when(time) }) : t("No sign-in recorded");
  };
  return (
    <Stack>
      <Title order={2} size="h5">
        {t("Allowed protocols")}
      </Title>
      <Text size="sm" c="dimmed">
        {t(
          "Turning a protocol off ends its open sessions. Access rules apply in addition. The last sign-in can lag by up to a day.",
        )}
      </Text>
      <SimpleGrid cols={{ base: 1, sm: 2 }}>
        {PROTOCOLS.map(({ value, label }) => (
          <Switch
            key={value}
            label={label}
            description={lastSignIn(value)}
            checked={protocols[value] ?? true}
            disabled={readOnly}
            onChange={(event) =>
              form.change({ protocols: { ...protocols, [value]: event.currentTarget.checked } })
            }
          />
        ))}
      </SimpleGrid>
    </Stack>
  );
}

/** Selects the protocols that a bulk edit turns on or off. */
export function ProtocolChanges({
  value,
  set,
}: {
  value: Protocols;
  set: (value: Protocols) => void;
}): ReactElement {
  const select = (label: string, state: boolean): ReactElement => {
    const others = Object.entries(value).filter(([, one]) => one !== state);
    return (
      <MultiSelect
        label={label}
        placeholder={t("no change")}
        data={PROTOCOLS}
        value={Object.keys(value).filter((key) => value[key] === state)}
        onChange={(chosen) =>
          set(Object.fromEntries([...others, ...chosen.map((key) => [key, state])]))
        }
      />
    );
  };
  return (
    <>
      {select(t("Protocols to turn off"), false)}
      {select(t("Protocols to turn on"), true)}
    </>
  );
}

/** Returns the last local day on which an account that expires at this time can be used. */
function lastDay(expires: number): string {
  const last = new Date(expires - 1);
  return new Date(last.getTime() - last.getTimezoneOffset() * 60_000).toISOString().slice(0, 10);
}

/** Returns the end of a local day, or 0 for none. */
function endOfDay(day: string): number {
  const end = new Date(`${day}T00:00`);
  return end.setDate(end.getDate() + 1) || 0;
}

export function ExpiryField({ form, user, readOnly }: FieldProps): ReactElement {
  const { expires } = form.profile;
  const description = user.mapped
    ? t("The expiry date is managed in the external directory.")
    : t(
        "After this day, the user cannot sign in, and mail is handled as for a disabled user. Leave empty for no expiry.",
      );
  // While a year is being typed, the field passes through early years that would not convert back, so it keeps its own text.
  const [typed, setTyped] = useState<{ day: string; expires: number }>();
  const shown = typed?.expires === expires ? typed.day : expires ? lastDay(expires) : "";
  const isPast = !user.mapped && !!expires && expires <= Date.now();
  const change = (day: string): void => {
    setTyped({ day, expires: endOfDay(day) });
    form.change({ expires: endOfDay(day) });
  };
  return (
    <TextInput
      type="date"
      min="2000-01-01"
      max="9998-12-31"
      label={t("Account expires")}
      description={
        isPast ? t("This date is in the past, so the user cannot sign in.") : description
      }
      value={shown}
      readOnly={readOnly || user.mapped}
      error={fieldError(form.error, "expires")}
      onChange={(event) => change(event.currentTarget.value)}
    />
  );
}
