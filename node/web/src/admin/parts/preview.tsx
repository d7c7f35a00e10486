import { Alert, List, Stack, Text } from "@mantine/core";

import type { Schemas } from "../../shared/api/client";
import { said, t } from "../../shared/language";
import { Listing } from "../../shared/parts/listing";
import { Omissions, Problems } from "./omissions";
import { Revealed } from "./revealed";

/** What a directory would bring. */
export function Preview({ preview, canAddAliases }: { preview: Schemas["SourcePreview"]; canAddAliases?: boolean }) {
  return (
    <Stack>
      <Revealed trigger={preview}>
        <Alert color="green" variant="light" role="status" title={t("Connected to {server}. Nothing was changed.", { server: preview.controller })}>
          {t("{users} users, {groups} groups and {contacts} contacts would be mapped.", { users: preview.users, groups: preview.groups, contacts: preview.contacts })}
        </Alert>
      </Revealed>
      <Problems title={t("Conflicts that would arise")} problems={preview.conflicts} />
      <Omissions omissions={preview.omissions} aliasesFor={canAddAliases ? preview.mail_domain : undefined} />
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
