// The check for new releases, its settings, and the installation of the release that it found.

import { Alert, Anchor, Button, Group, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { useBase } from "../../shared/api/base";
import { api, type Schemas, sentence } from "../../shared/api/client";
import { when } from "../../shared/format";
import { said, t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { Confirm, fieldError, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { useRights } from "../../shared/session";

type Status = Schemas["UpdateStatus"];
type Settings = Schemas["UpdateSettings"];
type Release = Schemas["AvailableRelease"];

const STATUS_KEY = ["updates"];
const SETTINGS_KEY = ["update-settings"];

export function UpdateCheckSection({ status }: { status: Status }): ReactElement {
  const settings = useQuery({ queryKey: SETTINGS_KEY, queryFn: () => api("get", "/updates/settings") });
  const mayChange = useRights().full;
  const [isEditing, setIsEditing] = useState(false);
  return (
    <Stack gap="xs">
      <Group justify="space-between">
        <Title order={2} size="h4">{t("Available updates")}</Title>
        {mayChange && !settings.isPending && <Button variant="default" onClick={() => setIsEditing(true)}>{t("Update settings")}</Button>}
      </Group>
      <Loaded query={settings}>
        {(stored) => stored.index_url === ""
          ? <Text size="sm">{t("The nodes do not check for updates. Enter the URL of your publisher's release index in the update settings.")}</Text>
          : <CheckResult status={status} settings={stored} />}
      </Loaded>
      {isEditing && <SettingsEditor stored={settings.data} close={() => setIsEditing(false)} />}
    </Stack>
  );
}

function CheckResult({ status, settings }: { status: Status; settings: Settings }): ReactElement {
  const queries = useQueryClient();
  const mayCheck = useRights().full;
  const checkNow = useMutation({
    mutationFn: () => api("post", "/updates/check"),
    onSuccess: () => queries.invalidateQueries({ queryKey: STATUS_KEY }),
  });
  const { check } = status;
  const isUpToDate = Boolean(check?.checked && !check.problem && !check.available);
  return (
    <Stack gap="xs">
      {check?.available && <AvailableRelease status={status} release={check.available} />}
      {check?.problem && <Alert color="red" variant="light" title={t("The check for updates failed")}>{said(sentence(check.problem))}</Alert>}
      {check?.window_problem && <Alert color="yellow" variant="light" title={t("The update was not installed automatically")}>{said(sentence(check.window_problem))}</Alert>}
      {isUpToDate && <Text size="sm" role="status">{t("This node is up to date.")}</Text>}
      <Text size="sm">
        {settings.window
          ? t("Appliances install updates automatically at these times: {window}", { window: settings.window })
          : t("Updates are not installed automatically.")}
      </Text>
      <Group>
        {mayCheck && <Button variant="default" loading={checkNow.isPending} onClick={() => checkNow.mutate()}>{t("Check for updates")}</Button>}
        {check?.checked ? <Text size="sm">{t("Last check for updates: {time}", { time: when(check.checked) })}</Text> : null}
      </Group>
      <ProblemAlert error={checkNow.error} />
    </Stack>
  );
}

function AvailableRelease({ status, release }: { status: Status; release: Release }): ReactElement {
  const mayInstall = useRights().full;
  const isAppliance = status.nodes.some((node) => node.node === status.this_node && node.appliance);
  const { version, security } = release;
  const title = security ? t("Security update {version} is available", { version }) : t("Update {version} is available", { version });
  return (
    <Alert color={security ? "red" : "blue"} variant="light" role="status" title={title}>
      <Group>
        {isAppliance && mayInstall && <InstallButton version={version} disabled={status.round?.state === "running"} />}
        {!isAppliance && <Text size="sm">{t("Install the new package or container image on one node at a time.")}</Text>}
        {release.notes_url && <Anchor href={release.notes_url} target="_blank" rel="noreferrer" size="sm">{t("Release notes")}</Anchor>}
      </Group>
    </Alert>
  );
}

function InstallButton({ version, disabled }: { version: string; disabled: boolean }): ReactElement {
  const queries = useQueryClient();
  const [isConfirming, setIsConfirming] = useState(false);
  const install = useMutation({
    mutationFn: () => api("post", "/updates/install", { body: { version } }),
    onSuccess: () => setIsConfirming(false),
    onSettled: () => queries.invalidateQueries({ queryKey: STATUS_KEY }),
  });
  return (
    <>
      <Button disabled={disabled} onClick={() => setIsConfirming(true)}>{t("Install the update")}</Button>
      <Confirm opened={isConfirming} title={t("Update to {version}", { version })} action={t("Update all nodes")} busy={install.isPending} error={install.error}
        onConfirm={() => install.mutate()} onClose={() => setIsConfirming(false)}>
        <Text>{t("The nodes restart one at a time, and this node restarts last. While a node restarts, the other nodes serve its users. With a single node, mail is delayed for a few minutes.")}</Text>
      </Confirm>
    </>
  );
}

/** `stored` is undefined if the stored settings are unreadable. Saving then replaces them. */
function SettingsEditor({ stored, close }: { stored: Settings | undefined; close: () => void }): ReactElement {
  const base = useBase(stored);
  const queries = useQueryClient();
  const [url, setUrl] = useState(stored?.index_url ?? "");
  const [times, setTimes] = useState(stored?.window ?? "");
  const save = useMutation({
    mutationFn: () => api("put", "/updates/settings", { body: { index_url: url, window: times }, base }),
    onSuccess: (saved) => {
      queries.setQueryData(SETTINGS_KEY, saved);
      close();
    },
  });
  return (
    <Editor title={t("Update settings")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}>
      <Stack>
        <TextInput label={t("URL of the release index")} value={url} error={fieldError(save.error, "index_url")}
          description={t("Each node downloads this file every six hours and sends nothing about itself. Leave the field empty to turn checks off.")}
          onChange={(event) => setUrl(event.currentTarget.value)} autoCapitalize="none" spellCheck={false} data-autofocus />
        <TextInput label={t("Maintenance window")} value={times} error={fieldError(save.error, "window")}
          description={t("Appliances start updates at these times, in their own time zone, for example Sun 02:00-04:00. Leave the field empty to install updates yourself.")}
          onChange={(event) => setTimes(event.currentTarget.value)} spellCheck={false} />
      </Stack>
    </Editor>
  );
}
