import { Badge, Button, Code, CopyButton, Group, Select, Stack, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { saveText } from "../../shared/format";
import { useDomains } from "../parts/accounts";
import { Editor } from "../../shared/parts/editor";
import { Loaded } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";

type DnsRecord = Schemas["DnsRecordView"];

const STATES: Record<string, [string, string]> = {
  right: ["green", "as it should be"],
  missing: ["red", "missing"],
  wrong: ["red", "another one is there"],
  unknown: ["gray", "no answer"],
};

export function RecordsPage() {
  const domains = useDomains();
  const [chosen, setChosen] = useState<string | null>(null);
  return (
    <Page title="DNS records" about="What the Internet has to know of a domain before mail arrives, and before others believe yours. You enter it where the domain is administered.">
      <Loaded query={domains}>
        {(found) => {
          const domain = found.find((one) => one.id === chosen) ?? found.find((one) => one.primary) ?? found[0];
          if (!domain) return null;
          return (
            <Stack>
              {found.length > 1 && (
                <Select label="Domain" maw={320} data={found.map((one) => ({ value: one.id, label: one.name }))} value={domain.id} onChange={setChosen} allowDeselect={false} />
              )}
              <Records id={domain.id} domain={domain.name} />
            </Stack>
          );
        }}
      </Loaded>
    </Page>
  );
}

function Records({ id, domain }: { id: string; domain: string }) {
  const records = useQuery({ queryKey: ["records", id], queryFn: () => api("get", "/domains/{id}/records", { at: { id } }) });
  const [opened, setOpened] = useState<DnsRecord | null>(null);
  return (
    <Loaded query={records}>
      {({ items }) => {
        const open = items.filter((one) => one.needed && one.state !== "right").length;
        return (
          <Stack>
            <Group justify="space-between">
              <Text fw={600} role="status">{open === 0 ? "All that is needed is there." : `${open} of ${items.filter((one) => one.needed).length} that are needed are not right yet.`}</Text>
              <Group>
                <Button variant="default" onClick={() => saveText(`${domain}.zone`, zone(items))}>Save as a zone file</Button>
                <Button variant="default" loading={records.isFetching} onClick={() => records.refetch()}>Look again</Button>
              </Group>
            </Group>
            <Listing label="DNS records" rows={items} rowKey={(one) => `${one.kind} ${one.name}`} onOpen={setOpened}
              columns={[
                { title: "Record", cell: (one) => `${one.kind} ${one.name}` },
                { title: "Now", cell: (one) => <State record={one} /> },
                { title: "What it is for", cell: (one) => one.text },
              ]} />
            {opened && <RecordDialog record={opened} close={() => setOpened(null)} />}
          </Stack>
        );
      }}
    </Loaded>
  );
}

function State({ record }: { record: DnsRecord }) {
  const [color, text] = STATES[record.state] ?? ["gray", record.state];
  return <Badge variant="light" color={record.needed || record.state !== "missing" ? color : "yellow"}>{record.needed || record.state !== "missing" ? text : "missing, can wait"}</Badge>;
}

function RecordDialog({ record, close }: { record: DnsRecord; close: () => void }) {
  return (
    <Editor title={`${record.kind} ${record.name}`} opened onClose={close}>
      <Text>{record.text}</Text>
      {record.value ? (
        <Stack gap={4}>
          <Group justify="space-between"><Text size="sm" fw={600}>Enter this</Text><Copy text={record.value} /></Group>
          <Code block className="wrap">{record.value}</Code>
          {record.value.length > 255 && <Text size="sm" c="dimmed">Some providers want texts of more than 255 characters in pieces: &quot;first&quot; &quot;second&quot;.</Text>}
        </Stack>
      ) : (
        <Text>Your Internet provider knows the address.</Text>
      )}
      <Stack gap={4}>
        <Text size="sm" fw={600}>What there is now</Text>
        {record.found.length === 0 ? <Text>Nothing.</Text> : record.found.map((one) => <Code key={one} block className="wrap">{one}</Code>)}
      </Stack>
    </Editor>
  );
}

function Copy({ text }: { text: string }) {
  return (
    <CopyButton value={text}>
      {({ copied, copy }) => <Button size="compact-sm" variant="default" onClick={copy}>{copied ? "Copied" : "Copy"}</Button>}
    </CopyButton>
  );
}

/** Lines for name servers that read files. Long texts are in pieces of 255 characters. Nobody gets a first TLSA record unasked: it has to be kept up. */
function zone(records: DnsRecord[]): string {
  const lines = records.filter((one) => one.value !== "" && (one.kind !== "TLSA" || one.needed)).flatMap((one) =>
    one.value.split("\n").map((value) => {
      if (one.kind === "TLSA") return `${one.name}. IN TLSA ${value}`;
      if (one.kind !== "TXT") return `${one.name}. IN ${one.kind} ${value}.`;
      const pieces = value.match(/.{1,255}/g) ?? [];
      return `${one.name}. IN TXT ${pieces.map((piece) => `"${piece.replace(/["\\]/g, "\\$&")}"`).join(" ")}`;
    }),
  );
  return `${lines.join("\n")}\n`;
}
