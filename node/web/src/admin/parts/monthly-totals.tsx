// The mail totals of each month, and the export of the statistics.

import { Button, Group, Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { locale, t } from "../../shared/language";
import { Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { type Column, Listing } from "../../shared/parts/listing";
import { useDownload } from "./download";

type Totals = Schemas["MailTotals"];

const COUNTERS: [Exclude<keyof Totals, "period">, string][] = [
  ["accepted", t("Accepted|messages")],
  ["received", t("Received from other servers")],
  ["submitted", t("Submitted by users and devices")],
  ["sent", t("Sent to other servers")],
  ["deferred", t("Deferred delivery attempts")],
  ["failed", t("Delivery failed")],
  ["junk", t("Delivered to Junk")],
  ["refused", t("Rejected")],
  ["postponed", t("Temporarily rejected")],
];

const COLUMNS: Column<Totals>[] = [
  { title: t("Month"), cell: (row) => <span style={{ whiteSpace: "nowrap" }}>{row.period}</span> },
  ...COUNTERS.map(([name, title]): Column<Totals> => ({
    title,
    cell: (row) => row[name].toLocaleString(locale),
  })),
];

/** Shows the whole months that overlap the last `days` days. */
export function MonthlyTotals({ days }: { days: number }): ReactElement {
  const totals = useQuery({
    queryKey: ["mail-statistics", days],
    queryFn: () => api("get", "/messages/statistics", { query: { days, by: "month" } }),
  });
  const download = useDownload();
  const save = (by: "day" | "month"): void =>
    download.mutate(`/messages/statistics/export?days=${days}&by=${by}`);
  return (
    <Stack gap="xs">
      <Group justify="space-between">
        <Title order={2} size="h5">
          {t("Monthly totals")}
        </Title>
        <Group gap="xs">
          <Button variant="default" disabled={download.isPending} onClick={() => save("day")}>
            {t("Export days as CSV")}
          </Button>
          <Button variant="default" disabled={download.isPending} onClick={() => save("month")}>
            {t("Export months as CSV")}
          </Button>
        </Group>
      </Group>
      <ProblemAlert error={download.error} />
      <Loaded query={totals}>
        {({ items, silent }) => (
          <>
            <Listing
              label={t("Monthly totals")}
              columns={COLUMNS}
              rows={[...items].reverse()}
              rowKey={(row) => row.period}
              dense
            />
            {silent.length > 0 && (
              <Text size="sm" c="dimmed">
                {t("The monthly totals do not include these nodes: {hosts}", {
                  hosts: silent.join(", "),
                })}
              </Text>
            )}
          </>
        )}
      </Loaded>
      <Text size="sm" c="dimmed">
        {t(
          "Accepted messages are either received or submitted. Sent, deferred and failed deliveries count each recipient, and a delivery counts again each time it is deferred. Days and months are in UTC.",
        )}
      </Text>
    </Stack>
  );
}
