// The alert channels, with their last results and their editor.

import { Alert, Button, Group, NativeSelect, Stack, Switch, Text, Textarea, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { useBase } from "../../../shared/api/base";
import { api, type Schemas, sentence } from "../../../shared/api/client";
import { lines, when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { fieldError, Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";
import { RemoveButton } from "../../../shared/parts/remove";
import { useRights } from "../../../shared/session";
import { EventFields, type EventKind, NewSecret } from "./events";

type Channel = Schemas["AlertChannelView"];
type Kind = Schemas["AlertChannelKind"];
type Severity = Schemas["AlertSeverity"];

const KINDS: Record<Kind, { label: string; help: string }> = {
  mail: { label: t("Email"), help: t("One per line. If empty, the administrators receive the alerts. Only outside addresses can be reached without a quorum.") },
  teams: { label: "Microsoft Teams", help: t("Enter the URL of a Teams workflow that receives webhook requests.") },
  slack: { label: "Slack", help: t("Enter the URL of an incoming webhook.") },
  json: { label: t("JSON webhook"), help: t("The URL receives a POST request with a JSON document.") },
  heartbeat: { label: t("Heartbeat"), help: t("The cluster requests this URL every minute while it can write. Your monitoring service alerts you when the requests stop.") },
};

const SEVERITIES: Record<Severity, string> = { warning: t("All alerts"), critical: t("Critical alerts only") };

function receives(channel: Channel): string {
  if (channel.disabled) return t("disabled");
  if (channel.events?.length) return t("{alerts}, and events (waiting: {waiting})", { alerts: SEVERITIES[channel.min_severity], waiting: channel.waiting_events ?? 0 });
  return channel.kind === "heartbeat" ? t("One request per minute") : SEVERITIES[channel.min_severity];
}

function LastResult({ result }: { result: Channel["last_result"] }): ReactNode {
  if (!result) return t("Not used yet");
  const time = when(result.at);
  return result.accepted ? t("Accepted on {time}", { time }) : t("Failed on {time}: {reason}", { time, reason: result.error });
}

export function Channels(): ReactNode {
  const { full } = useRights();
  const channels = useQuery({ queryKey: ["alert-channels"], queryFn: () => api("get", "/alerts/channels"), refetchInterval: 5000 });
  const [opened, setOpened] = useState<{ channel?: Channel } | null>(null);
  const test = useMutation({
    mutationFn: ({ id }: Channel) => api("post", "/alerts/channels/{id}/test", { at: { id } }),
    onSettled: () => channels.refetch(),
  });
  const testButton = (channel: Channel): ReactNode => (
    <Button size="xs" variant="default" aria-label={t("Test {name}", { name: channel.name })} loading={test.isPending && test.variables.id === channel.id} onClick={() => test.mutate(channel)}>{t("Test")}</Button>
  );
  return (
    <Stack gap="xs">
      <Group justify="space-between">
        <Title order={2} size="h4">{t("Channels")}</Title>
        {full && <Button variant="default" onClick={() => setOpened({})}>{t("Add a channel")}</Button>}
      </Group>
      <Text size="sm">{t("Local mailboxes cannot receive alerts while the cluster has no quorum. Add an outside address or a webhook.")}</Text>
      <Loaded query={channels}>
        {(found) => (
          <Listing label={t("Channels")} rows={found} rowKey={(one) => one.id} onOpen={full ? (channel) => setOpened({ channel }) : undefined}
            columns={[
              { title: t("Name"), cell: (one) => one.name },
              { title: t("Type"), cell: (one) => [KINDS[one.kind].label, one.addresses.join(", ")].filter(Boolean).join(": ") },
              { title: t("Receives"), cell: receives },
              { title: t("Last result"), cell: (one) => <LastResult result={one.last_result} /> },
              ...(full ? [{ title: t("Test"), cell: testButton }] : []),
            ]} />
        )}
      </Loaded>
      <ProblemAlert error={test.error} />
      {test.data && (
        <Alert color={test.data.accepted ? "green" : "red"} title={test.variables.name}>
          {test.data.accepted ? t("The test was accepted. Check that it arrives.") : sentence(test.data.error)}
        </Alert>
      )}
      {opened && <ChannelEditor before={opened.channel} close={() => setOpened(null)} />}
    </Stack>
  );
}

function ChannelEditor({ before, close }: { before?: Channel; close: () => void }): ReactNode {
  const base = useBase(before, { listedBy: "id" });
  const queries = useQueryClient();
  const [name, setName] = useState(before?.name ?? "");
  const [kind, setKind] = useState<Kind>(before?.kind ?? "mail");
  const [severity, setSeverity] = useState<Severity>(before?.min_severity ?? "warning");
  const [addresses, setAddresses] = useState(before?.addresses.join("\n") ?? "");
  const [url, setUrl] = useState("");
  const [disabled, setDisabled] = useState(before?.disabled ?? false);
  const [events, setEvents] = useState<EventKind[]>(before?.events ?? []);
  const [secret, setSecret] = useState("");
  const save = useMutation({
    mutationFn: () => {
      const body = { name, kind, min_severity: severity, disabled, ...(kind === "mail" ? { addresses: lines(addresses) } : { url }), ...(kind === "json" && { events, signing_secret: secret }) };
      return before ? api("put", "/alerts/channels/{id}", { at: { id: before.id }, body, base }) : api("post", "/alerts/channels", { body });
    },
    onSuccess: async (saved) => {
      if (!saved.new_signing_secret) close();
      await queries.invalidateQueries();
    },
    gcTime: 0,
  });
  if (save.data?.new_signing_secret) {
    return <Editor title={save.data.name} opened onClose={close} keep><NewSecret value={save.data.new_signing_secret} /></Editor>;
  }
  const remove = before && !before.built_in && (
    <RemoveButton what={before.name} consequence={t("Nothing more will be sent to this channel.")} onRemoved={close} remove={() => api("delete", "/alerts/channels/{id}", { at: { id: before.id } })} />
  );
  return (
    <Editor title={before?.name ?? t("Add a channel")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()} extra={remove}>
      <TextInput label={t("Name")} required data-autofocus value={name} error={fieldError(save.error, "name")} onChange={(e) => setName(e.currentTarget.value)} />
      <NativeSelect label={t("Type")} disabled={Boolean(before)} value={kind} onChange={(e) => setKind(e.currentTarget.value as Kind)}
        data={Object.entries(KINDS).map(([value, { label }]) => ({ value, label }))} />
      {kind === "mail" ? (
        <Textarea label={t("Recipients")} description={KINDS.mail.help} autosize minRows={2} value={addresses} error={fieldError(save.error, "addresses")}
          onChange={(e) => setAddresses(e.currentTarget.value)} autoCapitalize="none" spellCheck={false} />
      ) : (
        <TextInput label="URL" description={KINDS[kind].help} required={!before} placeholder={before ? t("Leave empty to keep the stored URL") : "https://"} value={url} error={fieldError(save.error, "url")}
          onChange={(e) => setUrl(e.currentTarget.value)} autoComplete="off" autoCapitalize="none" spellCheck={false} />
      )}
      {kind !== "heartbeat" && (
        <NativeSelect label={t("Receives")} value={severity} onChange={(e) => setSeverity(e.currentTarget.value as Severity)}
          data={Object.entries(SEVERITIES).map(([value, label]) => ({ value, label }))} />
      )}
      {kind === "json" && <EventFields before={before} events={events} setEvents={setEvents} secret={secret} setSecret={setSecret} error={save.error} />}
      <Switch label={t("Enabled")} checked={!disabled} onChange={(e) => setDisabled(!e.currentTarget.checked)} />
    </Editor>
  );
}
