import { Alert, Button, Code, Group, List, Paper, Stack, Text, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";

import { api, type Schemas, request } from "../../shared/api/client";
import { t } from "../../shared/language";
import { Empty, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { FileButton } from "../../shared/parts/file-button";
import { Page } from "../../shared/parts/page";
import { useRights, useSession } from "../../shared/session";
import { WithElements } from "../parts/with-elements";

export function KerberosPage() {
  const keytab = useQuery({ queryKey: ["keytab"], queryFn: () => api("get", "/keytab") });
  const members = useQuery({ queryKey: ["directories"], queryFn: () => api("get", "/directories") });
  const queries = useQueryClient();
  const rights = useRights();
  const host = useSession().data?.client_host ?? "mail.example.com";
  const upload = useMutation({
    mutationFn: (file: File) => request<Schemas["KeytabView"]>("put", "/keytab", file),
    onSuccess: () => queries.invalidateQueries(),
  });
  return (
    <Page title={t("Kerberos")} about={t("With a keytab, directory users sign in with their Kerberos ticket and are not asked for a password (single sign-on).")}
      actions={rights.full && (
        <FileButton onChange={(file) => file && upload.mutate(file)} inputProps={{ "aria-label": t("Keytab file") }}>
          {(props) => <Button {...props} loading={upload.isPending}>{t("Upload a keytab")}</Button>}
        </FileButton>
      )}>
      <ProblemAlert error={upload.error} />
      {upload.isSuccess && <Alert color="green" variant="light" role="status" title={t("The keytab is in use")} />}
      <Loaded query={keytab}>
        {(found) =>
          found.entries.length === 0 ? (
            <Empty title={t("There is no keytab")}>{t("Kerberos tickets cannot be accepted until you upload a keytab. Users can still sign in with a password.")}</Empty>
          ) : (
            <Paper withBorder p="md">
              <Title order={2} size="h4" mb="sm">{t("Keys in use")}</Title>
              <List>{found.entries.map((entry) => <List.Item key={entry} className="wrap">{entry}</List.Item>)}</List>
            </Paper>
          )
        }
      </Loaded>
      {!!members.data?.length && (
        <Paper withBorder p="md">
          <Stack gap="xs">
            <Title order={2} size="h4">{t("Single sign-on for Apple devices")}</Title>
            <Text>{t("This profile makes Macs, iPhones and iPads use Kerberos for the web services of this server. Distribute it with your device management (MDM); users cannot install it themselves.")}</Text>
            <Group><Button component="a" href="/api/v1/keytab/apple-profile" variant="default">{t("Download the Kerberos profile")}</Button></Group>
          </Stack>
        </Paper>
      )}
      <Paper withBorder p="md">
        <Stack gap="xs">
          <Title order={2} size="h4">{t("Creating a keytab")}</Title>
          <Text>
            <WithElements text={t("The keytab must contain the service principals {principals} and {last} for the host name that clients use, all mapped to one dedicated account. On a domain controller, run this command for each principal (after the first, add {options} followed by the previous output file):")}
              elements={{
                principals: <><Code>HTTP</Code>, <Code>imap</Code>, <Code>smtp</Code>, <Code>SMTPSVC</Code>, <Code>pop</Code></>,
                last: <Code>ldap</Code>,
                options: <Code>-setupn -in</Code>,
              }} />
          </Text>
          <Group><Code block className="pre">{`ktpass -princ HTTP/${host}@REALM -mapuser DOMAIN\\posthouse-mail -crypto AES256-SHA1 -ptype KRB5_NT_PRINCIPAL -pass * -out 1.keytab`}</Code></Group>
          <Text size="sm" c="dimmed">{t("The keys never leave the cluster: uploaded files are encrypted, and no page or command shows them again.")}</Text>
        </Stack>
      </Paper>
    </Page>
  );
}
