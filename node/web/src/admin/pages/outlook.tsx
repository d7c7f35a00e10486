// The logon script, the files and the Internet free/busy URL that set up classic Outlook.

import { Button, Checkbox, Code, CopyButton, Group, List, NativeSelect, Paper, Stack, Text, TextInput, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api } from "../../shared/api/client";
import { t } from "../../shared/language";
import { Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { RemoveButton } from "../../shared/parts/remove";
import { useRights } from "../../shared/session";
import { useDomains } from "../parts/accounts";
import { useDownload } from "../parts/download";
import { useSettings } from "../settings/setting";

const DEFAULT_PROFILE_PATH = String.raw`C:\Program Files\Posthouse\posthouse-outlook.prf`;

export function OutlookPage(): ReactElement {
  const domains = useDomains();
  const [chosen, setChosen] = useState<string>();
  const [wantsNtlm, setWantsNtlm] = useState(false);
  const { full } = useRights();
  const hasNtlm = Boolean(useSettings().data?.find((setting) => setting.name === "auth.ntlm.networks")?.value);
  const ntlm = hasNtlm && wantsNtlm;
  return (
    <Page title={t("Outlook setup")} about={t("Group Policy can set up classic Outlook with mail, the global address list, free/busy times, calendars, contacts and tasks.")}>
      <Loaded query={domains}>
        {(all) => {
          const domain = chosen ?? (all.find((one) => one.primary) ?? all[0]).name;
          return (
            <>
              {all.length > 1 && <NativeSelect label={t("Domain")} data={all.map((one) => one.name)} value={domain} onChange={(event) => setChosen(event.currentTarget.value)} maw={420} />}
              {hasNtlm && (
                <Checkbox label={t("Sign in to mail with NTLM")} description={t("Outlook then signs in only from the networks that may use NTLM. The add-in still needs the saved password.")}
                  checked={wantsNtlm} onChange={(event) => setWantsNtlm(event.currentTarget.checked)} />
              )}
              {full && <LogonScript domain={domain} ntlm={ntlm} />}
              <GroupPolicy domain={domain} ntlm={ntlm} />
              {full && <FreeBusy domain={domain} />}
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}

interface ProfileOptions {
  domain: string;
  ntlm: boolean;
}

function profileQuery({ domain, ntlm }: ProfileOptions): URLSearchParams {
  return new URLSearchParams({ domain, ntlm: String(ntlm) });
}

function LogonScript(options: ProfileOptions): ReactElement {
  const download = useDownload();
  return (
    <Paper withBorder p="md">
      <Stack gap="sm">
        <Title order={2} size="h4">{t("Logon script (experimental)")}</Title>
        <List type="ordered" size="sm" spacing={4}>
          <List.Item>{t("Install the add-in CalDav Synchronizer on each computer.")}</List.Item>
          <List.Item>{t("Unpack the download into a folder that users can read but not change.")}</List.Item>
          <List.Item>{t("Try posthouse-outlook.ps1 -DryRun on one computer, and then add the script to a Group Policy object as a user logon script.")}</List.Item>
        </List>
        <Group gap="xs">
          <Button loading={download.isPending} onClick={() => download.mutate(`/outlook/package?${profileQuery(options)}`)}>{t("Download logon script")}</Button>
        </Group>
        <ProblemAlert error={download.error} />
      </Stack>
    </Paper>
  );
}

function GroupPolicy({ domain, ntlm }: ProfileOptions): ReactElement {
  const [path, setPath] = useState(DEFAULT_PROFILE_PATH);
  const [profile, registry] = [useDownload(), useDownload()];
  const { full } = useRights();
  return (
    <Paper withBorder p="md">
      <Stack gap="sm">
        <Title order={2} size="h4">{t("Files for a setup without the add-in")}</Title>
        <List type="ordered" size="sm" spacing={4}>
          <List.Item>{t("Copy the profile file to each computer or to a network share.")}</List.Item>
          <List.Item>{t("Import the registry file in a user logon script with reg.exe import.")}</List.Item>
          <List.Item>{t("Outlook imports the profile when it first starts, and asks for the password. The Windows user name must be the part of the email address before the @.")}</List.Item>
        </List>
        {full && (
          <TextInput label={t("Path of the profile file")} description={t("The registry file refers to this local or UNC path. Users must not be able to change the file.")}
            value={path} onChange={(event) => setPath(event.currentTarget.value)} maw={640} autoCapitalize="none" spellCheck={false} />
        )}
        <Group gap="xs">
          <Button variant="default" loading={profile.isPending} onClick={() => profile.mutate(`/outlook/profile-file?${profileQuery({ domain, ntlm })}`)}>{t("Download profile file")}</Button>
          {full && (
            <Button variant="default" loading={registry.isPending} onClick={() => registry.mutate(`/outlook/registry-file?${new URLSearchParams({ domain, profile_path: path })}`)}>
              {t("Download registry file")}
            </Button>
          )}
        </Group>
        <ProblemAlert error={profile.error ?? registry.error} />
      </Stack>
    </Paper>
  );
}

function FreeBusy({ domain }: { domain: string }): ReactElement {
  // The form below the page changes this setting, and the URL must follow it.
  const isPublished = useSettings().data?.find((setting) => setting.name === "calendar.publish_free_busy")?.value;
  const freeBusy = useQuery({ queryKey: ["free-busy", domain, isPublished], queryFn: () => api("get", "/outlook/free-busy", { query: { domain } }), staleTime: 0 });
  return (
    <Paper withBorder p="md">
      <Stack gap="sm">
        <Title order={2} size="h4">{t("Internet free/busy URL for Outlook")}</Title>
        <Loaded query={freeBusy}>
          {({ url }) => !url ? <Text size="sm">{t("Free/busy times are not published. Turn on publishing below before you download the logon script or the registry file.")}</Text> : (
            <>
              <Text size="sm">{t("The logon script and the registry file set this URL. If you enter it in Outlook yourself, leave %NAME% and %SERVER% as they are.")}</Text>
              <Code className="wrap" p="xs">{url}</Code>
              <Group gap="xs">
                <CopyButton value={url}>{({ copied, copy }) => <Button variant="default" onClick={copy} aria-live="polite">{copied ? t("Copied") : t("Copy")}</Button>}</CopyButton>
                <RemoveButton label={t("Regenerate URL")} what={domain} title={t("Regenerate the free/busy URL?")} onRemoved={() => undefined}
                  remove={() => api("post", "/outlook/free-busy/secret", { query: { domain } })}
                  consequence={t("The current URLs of all domains stop working immediately. You must distribute the logon script or the registry file again.")} />
              </Group>
            </>
          )}
        </Loaded>
      </Stack>
    </Paper>
  );
}
