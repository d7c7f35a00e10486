import { Button, List, Paper, SimpleGrid, Stack, Text, Title } from "@mantine/core";

import { t } from "../../shared/language";
import { Empty, ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";
import { useDownload } from "../parts/download";
import { SupportAddress } from "../parts/publisher";

const INCLUDED = [
  t("The version, status and current problems of this node"),
  t("The state of the cluster and of updates"),
  t("The services of this node and their addresses"),
  t("The values under System › All settings"),
  t("The most recent 50,000 log entries of the cluster"),
  t("The protocol traces of the last 24 hours"),
];
const EXCLUDED = [
  t("Messages, attachments, calendars and contacts"),
  t("Passwords, password hashes and tokens"),
  t("Private keys and backup passphrases"),
  t("DNSBL access keys and credentials in URLs"),
];

export function SupportPage() {
  const download = useDownload();
  const { full } = useRights();
  return (
    <Page title={t("Support bundle")} about={t("A support bundle is a ZIP file that helps others to diagnose a problem. It is saved to your computer and is not sent anywhere.")}
      actions={full && <Button loading={download.isPending} onClick={() => download.mutate("/support-bundle")}>{t("Download support bundle")}</Button>}>
      {!full && <Empty title={t("Only full administrators can download a support bundle")} />}
      <SupportAddress />
      <ProblemAlert error={download.error} />
      <SimpleGrid cols={{ base: 1, sm: 2 }}>
        <Contents title={t("The bundle contains")} items={INCLUDED} />
        <Contents title={t("The bundle does not contain")} items={EXCLUDED} />
      </SimpleGrid>
      <Text maw={640}>{t("Log entries and settings include user names, email addresses, host names and IP addresses, and can include folder names and archive search terms. Review the files before you share them. Each download is recorded in the audit log.")}</Text>
      <Text role="status" fw={600} className="wrap">{download.isSuccess && t("The support bundle {name} was created.", { name: download.data })}</Text>
    </Page>
  );
}

function Contents({ title, items }: { title: string; items: string[] }) {
  return (
    <Paper withBorder p="md" component="section" aria-label={title}>
      <Stack gap="xs">
        <Title order={2} size="h4">{title}</Title>
        <List spacing={4}>{items.map((item) => <List.Item key={item}>{item}</List.Item>)}</List>
      </Stack>
    </Paper>
  );
}
