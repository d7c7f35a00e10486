import { Chip, Group, Paper, Select, SimpleGrid, Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { bytes } from "../../shared/format";
import { Empty, Loaded } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { Sortable } from "../parts/sortable";

type Count = Schemas["MailCount"];

const KINDS: [string, string][] = [
  ["accepted", "Accepted"], ["sent", "Sent to others"], ["junk", "Into Junk"], ["refused", "Refused"], ["postponed", "Told to try again"], ["failed", "Given up"],
];
const CAUSES: Record<string, string> = {
  rating: "The sum of the rules", policy: "Not from the domain that it shows", list: "A list of senders", rule: "A rule of yours", attachment: "An attachment",
  virus: "A virus", trap: "Written to a trap", recipient: "No such recipient", relaying: "For a domain of others", size: "Too large", full: "Mailbox full",
  unchecked: "It could not be checked", limit: "A limit", rights: "The sender may not", storage: "Storage", other: "Other",
};
const DAY = 86_400_000;

export function FiguresPage() {
  const [days, setDays] = useState("30");
  const counts = useQuery({ queryKey: ["mail-counts", days], queryFn: () => api("get", "/messages/counts", { query: { days: Number(days) } }) });
  return (
    <Page title="Figures" about="How much mail came, went, was refused and was spam, on all nodes."
      actions={<Select aria-label="Days" w={140} data={[{ value: "7", label: "7 days" }, { value: "30", label: "30 days" }, { value: "365", label: "A year" }]} value={days} onChange={(value) => setDays(value ?? "30")} allowDeselect={false} />}>
      <Loaded query={counts}>
        {({ items }) => items.length === 0 ? <Empty title="There was no mail yet" /> : (
          <SimpleGrid cols={{ base: 1, md: 2 }}>
            {KINDS.map(([what, title]) => <Chart key={what} title={title} days={Number(days)} counts={items.filter((one) => one.what === what)}
              causes={items.filter((one) => one.what?.startsWith(`${what}:`))} />)}
          </SimpleGrid>
        )}
      </Loaded>
      <Reports days={Number(days)} />
    </Page>
  );
}

const ABOUT: [string, string, string][] = [
  ["senders", "Who sends in your name", "What other servers report of mail with an address of yours. Where much is not proven and the address is yours, a server of yours is missing in the DNS records; the rest is forged."],
  ["encryption", "Encrypted connections to you", "What other servers report of their connections to yours."],
];

function Reports({ days }: { days: number }) {
  const reports = useQuery({ queryKey: ["mail-reports", days], queryFn: () => api("get", "/reports", { query: { days } }) });
  return (
    <Loaded query={reports}>
      {({ items }) => (
        <Stack>
          {ABOUT.map(([about, title, text]) => {
            const rows = items.filter((one) => one.about === about);
            return (
              <Paper key={about} withBorder p="md">
                <Stack gap="xs">
                  <Title order={2} size="h5">{title}</Title>
                  <Text size="sm">{text}</Text>
                  {rows.length === 0 ? <Text c="dimmed">No report has come yet.</Text> : (
                    <Sortable label={title} rows={rows.slice(0, 200)} rowKey={(row) => `${row.domain} ${row.source}`}
                      columns={[
                        { title: about === "senders" ? "Sent from" : "Failure", cell: (row) => row.source || "none", by: true },
                        { title: "Domain", cell: (row) => row.domain, by: true },
                        { title: about === "senders" ? "Proven" : "Encrypted", cell: (row) => (row.right ?? 0).toLocaleString(), by: (row) => row.right ?? 0 },
                        { title: "Not", cell: (row) => (row.wrong ?? 0).toLocaleString(), by: (row) => row.wrong ?? 0 },
                      ]} />
                  )}
                </Stack>
              </Paper>
            );
          })}
        </Stack>
      )}
    </Loaded>
  );
}

/** Bars by day. The table behind it is for those who cannot see them. */
function Chart({ title, days, counts: total, causes }: { title: string; days: number; counts: Count[]; causes: Count[] }) {
  const [cause, setCause] = useState<string | null>(null);
  const sums = new Map<string, number>();
  for (const one of causes) sums.set(one.what ?? "", (sums.get(one.what ?? "") ?? 0) + (one.messages ?? 0));
  const counts = cause && sums.has(cause) ? causes.filter((one) => one.what === cause) : total;
  const today = Math.floor(Date.now() / DAY);
  const all = Array.from({ length: days }, (_, at) => counts.find((one) => one.day === today - days + 1 + at)?.messages ?? 0);
  const most = Math.max(1, ...all);
  const sum = all.reduce((total, one) => total + one, 0);
  const size = counts.reduce((total, one) => total + (one.bytes ?? 0), 0);
  const width = 100 / days;
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Group justify="space-between">
          <Title order={2} size="h5">{title}</Title>
          <Text className="number"><b>{sum.toLocaleString()}</b>{size > 0 && <Text span c="dimmed" size="sm"> {bytes(size)}</Text>}</Text>
        </Group>
        <svg viewBox="0 0 100 30" preserveAspectRatio="none" width="100%" height={90} role="img" aria-label={`${title}: ${sum} in ${days} days, at most ${most} a day`}>
          {all.map((count, at) => (
            <rect key={at} x={at * width + width * 0.1} y={30 - (count / most) * 30} width={width * 0.8} height={(count / most) * 30} fill="var(--mantine-primary-color-filled)">
              <title>{`${new Date((today - days + 1 + at) * DAY).toLocaleDateString()}: ${count}`}</title>
            </rect>
          ))}
        </svg>
        <Text size="sm" c="dimmed">At most {most.toLocaleString()} a day</Text>
        {sums.size > 0 && (
          <Group gap="xs" role="group" aria-label={`${title}, by cause`}>
            {[...sums].sort((a, b) => b[1] - a[1]).map(([what, messages]) => (
              <Chip key={what} size="xs" checked={cause === what} onChange={(on) => setCause(on ? what : null)}>{CAUSES[what.split(":")[1] ?? ""] ?? what}: {messages.toLocaleString()}</Chip>
            ))}
          </Group>
        )}
      </Stack>
    </Paper>
  );
}
