import { Alert, List, Stack, Text } from "@mantine/core";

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
      <Alert color="green" variant="light" role="status" title={`Connected to ${preview.controller}. Nothing was changed.`}>
        {preview.users} users, {preview.groups} groups and {preview.contacts} contacts would be mapped.
      </Alert>
      {preview.understood.length > 0 && (
        <Alert variant="light" title="Recognised mail attributes">
          <List>{preview.understood.map((one) => <List.Item key={one.what}>{one.count} {one.what}</List.Item>)}</List>
        </Alert>
      )}
      {preview.warnings.length > 0 && (
        <Alert color="yellow" variant="light" title="Warnings">
          <List>{preview.warnings.map((warning) => <List.Item key={warning}>{warning}</List.Item>)}</List>
        </Alert>
      )}
      {preview.sample.length > 0 && (
        <>
          <Text size="sm" c="dimmed">The first {preview.sample.length} entries:</Text>
          <Listing label="Entries to map" rows={preview.sample} rowKey={(entry) => `${entry.kind}-${entry.name}`}
            columns={[
              { title: "Name", cell: (entry) => entry.display_name || entry.name },
              { title: "Type", cell: (entry) => entry.kind },
              { title: "Address", cell: (entry) => entry.mail || "—" },
              { title: "Status", cell: (entry) => entry.state || "enabled" },
            ]} />
        </>
      )}
    </Stack>
  );
}
