import { Alert, List, Stack, Text } from "@mantine/core";

import { said, t } from "../../shared/language";
import { Listing } from "../../shared/parts/listing";

interface Entry {
  kind: string;
  name: string;
  display_name: string;
  mail: string;
  state: string;
}

/** What a directory would bring. */
export function Preview(props: {
  preview: { controller: string; users: number; groups: number; contacts: number; understood: { what: string; count: number }[]; sample: Entry[]; warnings: string[] };
}) {
  const { preview } = props;
  return (
    <Stack>
      <Alert color="green" variant="light" role="status" title={t("Connected to {server}. Nothing was changed.", { server: preview.controller })}>
        {t("{users} users, {groups} groups and {contacts} contacts would be mapped.", { users: preview.users, groups: preview.groups, contacts: preview.contacts })}
      </Alert>
      {preview.understood.length > 0 && (
        <Alert variant="light" title={t("Recognised mail attributes")}>
          <List>{preview.understood.map((one) => <List.Item key={one.what}>{one.count} {said(one.what)}</List.Item>)}</List>
        </Alert>
      )}
      {preview.warnings.length > 0 && (
        <Alert color="yellow" variant="light" title={t("Warnings")}>
          <List>{preview.warnings.map((warning) => <List.Item key={warning}>{said(warning)}</List.Item>)}</List>
        </Alert>
      )}
      {preview.sample.length > 0 && (
        <>
          <Text size="sm" c="dimmed">{t("The first {n} entries:", { n: preview.sample.length })}</Text>
          <Listing label={t("Entries to map")} rows={preview.sample} rowKey={(entry) => `${entry.kind}-${entry.name}`}
            columns={[
              { title: t("Name"), cell: (entry) => entry.display_name || entry.name },
              { title: t("Type"), cell: (entry) => said(entry.kind) },
              { title: t("Address"), cell: (entry) => entry.mail || "—" },
              { title: t("Status"), cell: (entry) => said(entry.state) || t("enabled") },
            ]} />
        </>
      )}
    </Stack>
  );
}
