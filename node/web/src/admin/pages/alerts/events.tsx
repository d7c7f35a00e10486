// The fields of a JSON webhook that concern events and signatures.

import { Alert, Button, Checkbox, Group, PasswordInput, Stack } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { fieldError, ProblemAlert } from "../../../shared/parts/feedback";
import { ShownOnce } from "../../../shared/parts/once";

export type EventKind = Schemas["AlertEventKind"];

const EVENTS: Record<EventKind, string> = {
  "account.created": t("An account is created"),
  "account.disabled": t("An account is disabled"),
  "account.enabled": t("An account is enabled"),
  "account.removed": t("An account is removed"),
  "role.changed": t("An administrator role changes"),
  "permission.changed": t("A permission changes"),
  "backup.succeeded": t("A backup succeeds"),
  "backup.failed": t("A backup fails"),
};

export function NewSecret({ value }: { value: string }): ReactNode {
  const about = t("Enter this secret in the receiver, which verifies the requests with it.");
  return <ShownOnce label={t("Signing secret")} value={value} about={about} />;
}

export function EventFields(props: {
  before?: Schemas["AlertChannelView"];
  events: EventKind[];
  setEvents: (events: EventKind[]) => void;
  secret: string;
  setSecret: (secret: string) => void;
  error: unknown;
}): ReactNode {
  const { before } = props;
  const withoutSecret =
    props.events.length > 0
      ? t("Leave empty to generate a secret")
      : t("Leave empty to send unsigned alerts");
  return (
    <>
      <Checkbox.Group
        label={t("Events to send")}
        description={t("Each event is signed, and is repeated until the receiver accepts it.")}
        value={props.events}
        error={fieldError(props.error, "events")}
        onChange={(events) => props.setEvents(events as EventKind[])}
      >
        <Stack gap="xs" mt="xs">
          {Object.entries(EVENTS).map(([value, label]) => (
            <Checkbox key={value} value={value} label={label} />
          ))}
        </Stack>
      </Checkbox.Group>
      <PasswordInput
        label={t("Signing secret")}
        placeholder={before?.signed ? t("Leave empty to keep the stored secret") : withoutSecret}
        value={props.secret}
        error={fieldError(props.error, "signing_secret")}
        onChange={(event) => props.setSecret(event.currentTarget.value)}
        autoComplete="new-password"
      />
      {before && <SecretActions id={before.id} />}
    </>
  );
}

/** The actions that work on the saved channel. */
function SecretActions({ id }: { id: string }): ReactNode {
  const test = useMutation({
    mutationFn: () => api("post", "/alerts/channels/{id}/test-event", { at: { id } }),
  });
  const replace = useMutation({
    mutationFn: () => api("post", "/alerts/channels/{id}/signing-secret", { at: { id } }),
    // The secret must not stay in the cache after the dialog is closed.
    gcTime: 0,
  });
  return (
    <>
      <Group>
        <Button size="xs" variant="default" loading={test.isPending} onClick={() => test.mutate()}>
          {t("Send a test event")}
        </Button>
        <Button
          size="xs"
          variant="default"
          loading={replace.isPending}
          onClick={() => replace.mutate()}
        >
          {t("Replace the secret now")}
        </Button>
      </Group>
      <ProblemAlert error={test.error ?? replace.error} />
      {test.data && (
        <Alert color={test.data.accepted ? "green" : "red"}>
          {test.data.accepted
            ? t("The test was accepted. Check that it arrives.")
            : sentence(test.data.error)}
        </Alert>
      )}
      {replace.data?.new_signing_secret && <NewSecret value={replace.data.new_signing_secret} />}
    </>
  );
}
