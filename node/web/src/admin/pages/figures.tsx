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
  ["accepted", "Accepted"], ["sent", "Sent to other servers"], ["junk", "Delivered to Junk"], ["refused", "Rejected"], ["postponed", "Temporarily rejected"], ["failed", "Delivery failed"],
];
const CAUSES: Record<string, string> = {
  rating: "Spam score", policy: "DMARC failure", list: "Sender list", rule: "Mail flow rule", attachment: "Attachment",
  virus: "Virus", trap: "Spam trap", recipient: "Unknown recipient", relaying: "Relaying denied", size: "Too large", full: "Mailbox full",
  unchecked: "Could not be checked", limit: "Limit exceeded", rights: "Sender not permitted", storage: "Storage", other: "Other",
};
const DAY = 86_400_000;

export function FiguresPage() {
  const [days, setDays] = useState("30");
  const counts = useQuery({ queryKey: ["mail-counts", days], queryFn: () => api("get", "/messages/counts", { query: { days: Number(days) } }) });
  return (
    <Page title="Statistics" about="The charts show how many messages were received, sent, rejected and classified as spam on all nodes."
      actions={<Select aria-label="Period" w={140} data={[{ value: "7", label: "7 days" }, { value: "30", label: "30 days" }, { value: "365", label: "1 year" }]} value={days} onChange={(value) => setDays(value ?? "30")} allowDeselect={false} />}>
      <Loaded query={counts}>
        {({ items }) => items.length === 0 ? <Empty title="There was no mail in this period" /> : (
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
  ["senders", "DMARC reports", "Other servers report on mail that uses your domains as the sender. If many messages from one of your own IP addresses fail, that server is missing from your DNS records. Other failures are forged mail."],
  ["encryption", "TLS reports (TLS-RPT)", "Other servers report whether their TLS connections to your servers succeeded."],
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
                  {rows.length === 0 ? <Text c="dimmed">No reports have been received yet.</Text> : (
                    <Sortable label={title} rows={rows.slice(0, 200)} rowKey={(row) => `${row.domain} ${row.source}`}
                      columns={[
                        { title: about === "senders" ? "Source IP address" : "Failure type", cell: (row) => row.source || "none", by: true },
                        { title: "Domain", cell: (row) => row.domain, by: true },
                        { title: about === "senders" ? "Passed" : "Successful", cell: (row) => (row.right ?? 0).toLocaleString(), by: (row) => row.right ?? 0 },
                        { title: "Failed", cell: (row) => (row.wrong ?? 0).toLocaleString(), by: (row) => row.wrong ?? 0 },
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
        <svg viewBox="0 0 100 30" preserveAspectRatio="none" width="100%" height={90} role="img" aria-label={`${title}: ${sum} in ${days} days, peak of ${most} per day`}>
          {all.map((count, at) => (
            <rect key={at} x={at * width + width * 0.1} y={30 - (count / most) * 30} width={width * 0.8} height={(count / most) * 30} fill="var(--mantine-primary-color-filled)">
              <title>{`${new Date((today - days + 1 + at) * DAY).toLocaleDateString()}: ${count}`}</title>
            </rect>
          ))}
        </svg>
        <Text size="sm" c="dimmed">Peak: {most.toLocaleString()} per day</Text>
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
