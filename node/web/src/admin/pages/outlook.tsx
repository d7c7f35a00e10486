// The files and the Internet free/busy URL that set up classic Outlook with IMAP.

import { Button, Code, CopyButton, Group, List, NativeSelect, Paper, Stack, Text, TextInput, Title } from "@mantine/core";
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
  const { full } = useRights();
  return (
    <Page title={t("Outlook setup")} about={t("Group Policy can set up classic Outlook with an IMAP account, the global address list and the free/busy times of colleagues.")}>
      <Loaded query={domains}>
        {(all) => {
          const domain = chosen ?? (all.find((one) => one.primary) ?? all[0]).name;
          return (
            <>
              {all.length > 1 && <NativeSelect label={t("Domain")} data={all.map((one) => one.name)} value={domain} onChange={(event) => setChosen(event.currentTarget.value)} maw={420} />}
              <GroupPolicy domain={domain} />
              {full && <FreeBusy domain={domain} />}
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}

function GroupPolicy({ domain }: { domain: string }): ReactElement {
  const [path, setPath] = useState(DEFAULT_PROFILE_PATH);
  const [profile, registry] = [useDownload(), useDownload()];
  const { full } = useRights();
  return (
    <Paper withBorder p="md">
      <Stack gap="sm">
        <Title order={2} size="h4">{t("Group Policy files")}</Title>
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
          <Button variant="default" loading={profile.isPending} onClick={() => profile.mutate(`/outlook/profile-file?${new URLSearchParams({ domain })}`)}>{t("Download profile file")}</Button>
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
          {({ url }) => !url ? <Text size="sm">{t("Free/busy times are not published. Turn on publishing below before you download the registry file.")}</Text> : (
            <>
              <Text size="sm">{t("The registry file contains this URL. If you enter it in Outlook yourself, leave %NAME% and %SERVER% as they are.")}</Text>
              <Code className="wrap" p="xs">{url}</Code>
              <Group gap="xs">
                <CopyButton value={url}>{({ copied, copy }) => <Button variant="default" onClick={copy} aria-live="polite">{copied ? t("Copied") : t("Copy")}</Button>}</CopyButton>
                <RemoveButton label={t("Regenerate URL")} what={domain} title={t("Regenerate the free/busy URL?")} onRemoved={() => undefined}
                  remove={() => api("post", "/outlook/free-busy/secret", { query: { domain } })}
                  consequence={t("The current URLs of all domains stop working immediately. You must distribute the registry file again.")} />
              </Group>
            </>
          )}
        </Loaded>
      </Stack>
    </Paper>
  );
}
