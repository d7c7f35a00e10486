import { Badge, Button, Code, CopyButton, Group, Select, Stack, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { saveText } from "../../shared/format";
import { useDomains } from "../parts/accounts";
import { domainOption } from "../parts/domain-name";
import { said, t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { Loaded } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";

type DnsRecord = Schemas["DnsRecordView"];

const STATES: Record<string, [string, string]> = {
  right: ["green", "OK"],
  missing: ["red", t("missing|record")],
  wrong: ["red", t("incorrect")],
  unknown: ["gray", t("no response|DNS")],
};

/** The mechanism that a record belongs to, by its type and name. The first match applies. */
const MECHANISMS: [RegExp, string][] = [
  [/^TXT .*\._domainkey\./, "DKIM"],
  [/^TXT _dmarc\./, "DMARC"],
  [/^TXT _smtp\._tls\./, "TLS-RPT"],
  [/^(TXT _|CNAME )mta-sts\./, "MTA-STS"],
  [/^TXT [^_]/, "SPF"],
  [/^TLSA /, "DANE"],
  [/^PTR /, "Reverse DNS"],
  [/^(SRV |TXT _ca(l|rd)davs\.|CNAME autoconfig\.)/, t("Autodiscovery")],
];

/** Returns a title such as "DMARC: TXT _dmarc.example.com". MX and address records are known by their type alone. */
function recordTitle({ kind, name }: DnsRecord): string {
  const record = `${kind} ${name}`;
  const mechanism = MECHANISMS.find(([pattern]) => pattern.test(record))?.[1];
  return mechanism ? `${mechanism}: ${record}` : record;
}

export function RecordsPage() {
  const domains = useDomains();
  const [chosen, setChosen] = useState<string | null>(null);
  return (
    <Page title={t("DNS records")} about={t("A domain needs an MX record to receive mail, and SPF, DKIM and DMARC records so that other servers trust its mail. Create these records at the domain’s DNS provider. Change the MX record last, when all users and aliases exist.")}>
      <Loaded query={domains}>
        {(found) => {
          const domain = found.find((one) => one.id === chosen) ?? found.find((one) => one.primary) ?? found[0];
          if (!domain) return null;
          return (
            <Stack>
              {found.length > 1 && (
                <Select label={t("Domain")} maw={320} data={found.map(domainOption)} value={domain.id} onChange={setChosen} allowDeselect={false} />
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
              <Text fw={600} role="status">{open === 0 ? t("All required records are correct.") : t("{open} of {total} required records need attention.", { open, total: items.filter((one) => one.needed).length })}</Text>
              <Group>
                <Button variant="default" onClick={() => saveText(`${domain}.zone`, zone(items))}>{t("Download zone file")}</Button>
                <Button variant="default" loading={records.isFetching} onClick={() => records.refetch()}>{t("Check again")}</Button>
              </Group>
            </Group>
            <Listing label={t("DNS records")} rows={items} rowKey={(one) => `${one.kind} ${one.name}`} onOpen={setOpened}
              columns={[
                { title: t("Record|DNS"), cell: recordTitle },
                { title: t("Status"), cell: (one) => <State record={one} /> },
                { title: t("Description"), cell: (one) => said(one.text) },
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
  return <Badge variant="light" color={record.needed || record.state !== "missing" ? color : "yellow"}>{record.needed || record.state !== "missing" ? text : t("missing (optional)")}</Badge>;
}

function RecordDialog({ record, close }: { record: DnsRecord; close: () => void }) {
  return (
    <Editor title={recordTitle(record)} opened onClose={close}>
      <Text>{said(record.text)}</Text>
      {record.value ? (
        <Stack gap={4}>
          <Group justify="space-between"><Text size="sm" fw={600}>{t("Expected value")}</Text><Copy text={record.value} /></Group>
          <Code block className="wrap">{record.value}</Code>
          {record.value.length > 255 && <Text size="sm" c="dimmed">{t("Some DNS providers require values longer than 255 characters to be split into quoted strings: \"first\" \"second\".")}</Text>}
        </Stack>
      ) : (
        <Text>{t("Enter the server’s public IP address. Your Internet provider can tell you what it is.")}</Text>
      )}
      <Stack gap={4}>
        <Text size="sm" fw={600}>{t("Current value in DNS")}</Text>
        {record.found.length === 0 ? <Text>{t("No record was found.")}</Text> : record.found.map((one) => <Code key={one} block className="wrap">{one}</Code>)}
      </Stack>
    </Editor>
  );
}

function Copy({ text }: { text: string }) {
  return (
    <CopyButton value={text}>
      {({ copied, copy }) => <Button size="compact-sm" variant="default" onClick={copy}>{copied ? t("Copied") : t("Copy")}</Button>}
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
