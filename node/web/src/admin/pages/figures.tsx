import { Chip, Group, Paper, Select, SimpleGrid, Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { bytes } from "../../shared/format";
import { locale, t } from "../../shared/language";
import { Empty, Loaded } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { DayChart, totalMessages } from "../parts/day-chart";
import { MonthlyTotals } from "../parts/monthly-totals";
import { Sortable } from "../parts/sortable";
import { TopAddresses } from "../parts/top-addresses";
import { useMailCounts } from "./dashboard/queries";
import { MissingCounts } from "./dashboard/traffic";

type Count = Schemas["MailCount"];

const KINDS: [string, string][] = [
  ["accepted", t("Accepted|messages")], ["received", t("Received from other servers")], ["submitted", t("Submitted by users and devices")], ["sent", t("Sent to other servers")],
  ["deferred", t("Deferred delivery attempts")], ["junk", t("Delivered to Junk")], ["refused", t("Rejected")], ["postponed", t("Temporarily rejected")], ["failed", t("Delivery failed")],
];
const CAUSES: Record<string, string> = {
  rating: t("Spam score"), policy: t("DMARC or SPF failure"), list: t("Sender list"), rule: t("Mail flow rule"), attachment: t("Attachment"),
  virus: t("Virus"), trap: t("Spam trap"), recipient: t("Unknown recipient"), relaying: t("Relaying denied"), size: t("Too large"), full: t("Mailbox full"),
  client: t("SMTP client check"), sender: t("Sender domain check"), greylist: t("Greylisting"),
  unchecked: t("Could not be checked"), limit: t("Limit exceeded"), rights: t("Sender not permitted"), storage: t("Storage"), other: t("Other|cause"),
};

export function FiguresPage() {
  const [days, setDays] = useState("30");
  const counts = useMailCounts(Number(days));
  return (
    <Page title={t("Statistics")} about={t("The charts show how many messages were received, sent, rejected and classified as spam on all nodes.")}
      actions={<Select aria-label={t("Period")} w={140} data={[{ value: "7", label: t("7 days") }, { value: "30", label: t("30 days") }, { value: "365", label: t("1 year") }]} value={days} onChange={(value) => setDays(value ?? "30")} allowDeselect={false} />}>
      <MissingCounts hosts={counts.data?.silent} />
      <Loaded query={counts}>
        {({ items }) => items.length === 0 ? <Empty title={t("There was no mail in this period")} /> : (
          <SimpleGrid cols={{ base: 1, md: 2 }}>
            {KINDS.map(([what, title]) => <Chart key={what} title={title} days={Number(days)} counts={items.filter((one) => one.what === what)}
              causes={items.filter((one) => one.what?.startsWith(`${what}:`))} />)}
          </SimpleGrid>
        )}
      </Loaded>
      <MonthlyTotals days={Number(days)} />
      <TopAddresses days={Number(days)} />
      <Reports days={Number(days)} />
    </Page>
  );
}

const ABOUT: [string, string, string][] = [
  ["senders", t("DMARC reports"), t("Other servers report on mail that uses your domains as the sender. If many messages from one of your own IP addresses fail, that server is missing from your DNS records. Other failures are forged mail.")],
  ["encryption", t("TLS reports (TLS-RPT)"), t("Other servers report whether their TLS connections to your servers succeeded.")],
];

function Reports({ days }: { days: number }) {
  const reports = useQuery({ queryKey: ["mail-reports", days], queryFn: () => api("get", "/reports", { query: { days } }) });
  return (
    <Loaded query={reports}>
      {({ items, silent }) => (
        <Stack>
          <MissingCounts hosts={silent} />
          {ABOUT.map(([about, title, text]) => {
            const rows = items.filter((one) => one.about === about);
            return (
              <Paper key={about} withBorder p="md">
                <Stack gap="xs">
                  <Title order={2} size="h5">{title}</Title>
                  <Text size="sm">{text}</Text>
                  {rows.length === 0 ? <Text c="dimmed">{t("No reports have been received yet.")}</Text> : (
                    <Sortable label={title} rows={rows.slice(0, 200)} rowKey={(row) => `${row.domain} ${row.source}`}
                      columns={[
                        { title: about === "senders" ? t("Source IP address") : t("Failure type"), cell: (row) => row.source || t("none|nothing"), by: true },
                        { title: t("Domain"), cell: (row) => row.domain, by: true },
                        { title: about === "senders" ? t("Passed") : t("Successful"), cell: (row) => (row.right ?? 0).toLocaleString(locale), by: (row) => row.right ?? 0 },
                        { title: t("Failed"), cell: (row) => (row.wrong ?? 0).toLocaleString(locale), by: (row) => row.wrong ?? 0 },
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

/** The chart of one event. Selecting a cause restricts the chart to it. */
function Chart({ title, days, counts: total, causes }: { title: string; days: number; counts: Count[]; causes: Count[] }) {
  const [cause, setCause] = useState<string | null>(null);
  const sums = new Map<string, number>();
  for (const one of causes) sums.set(one.what ?? "", (sums.get(one.what ?? "") ?? 0) + (one.messages ?? 0));
  const counts = cause && sums.has(cause) ? causes.filter((one) => one.what === cause) : total;
  const size = counts.reduce((total, one) => total + (one.bytes ?? 0), 0);
  return (
    <Paper withBorder p="md" component="section" aria-label={title} miw={0}>
      <Stack gap="xs">
        <Group justify="space-between">
          <Title order={2} size="h5">{title}</Title>
          <Text className="number"><b>{totalMessages(counts).toLocaleString(locale)}</b>{size > 0 && <Text span c="dimmed" size="sm"> ({bytes(size)})</Text>}</Text>
        </Group>
        <DayChart title={title} days={days} series={[{ label: title, counts }]} />
        {sums.size > 0 && (
          <Group gap="xs" role="group" aria-label={t("{title}, by cause", { title })}>
            {[...sums].sort((a, b) => b[1] - a[1]).map(([what, messages]) => (
              <Chip key={what} size="xs" checked={cause === what} onChange={(on) => setCause(on ? what : null)}>{CAUSES[what.split(":")[1] ?? ""] ?? what}: {messages.toLocaleString(locale)}</Chip>
            ))}
          </Group>
        )}
      </Stack>
    </Paper>
  );
}
