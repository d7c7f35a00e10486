// When each group, mailing list and alias last received mail.

import { Alert, Button, Group, NativeSelect, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { when } from "../../shared/format";
import { t } from "../../shared/language";
import { Empty, Loaded } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { type ExportColumn, saveList } from "../parts/export-list";
import { Sortable } from "../parts/sortable";

type Activity = Schemas["GroupActivity"];
type Report = Schemas["GroupActivityReport"];

const DAY = 24 * 3_600_000;
const IDLE_DAYS = [30, 90, 180, 365];
const KINDS: Record<Activity["kind"], string> = {
  group: t("Group"),
  mailing_list: t("Mailing list"),
  alias: t("Alias"),
};

function isoTime(milliseconds: number | null | undefined): string {
  return milliseconds ? new Date(milliseconds).toISOString() : "";
}

/** Each row repeats the coverage, so that the file can be judged without the page. */
function exportReport({ items, since, silent }: Report): void {
  const columns: ExportColumn<Activity>[] = [
    [t("Name"), (row) => row.name],
    [t("Domain"), (row) => row.domain_name],
    [t("Type"), (row) => KINDS[row.kind]],
    [t("Address"), (row) => row.mail],
    [t("Created"), (row) => isoTime(row.created)],
    [t("Last received"), (row) => isoTime(row.last_received)],
    [t("Recorded since"), () => isoTime(since)],
    [t("Missing nodes"), () => silent.join(", ")],
  ];
  saveList("group-activity", columns, items);
}

export function GroupActivityPage(): ReactElement {
  const [idleDays, setIdleDays] = useState(0);
  const report = useQuery({
    queryKey: ["group-activity", idleDays],
    queryFn: () =>
      api("get", "/group-activity", { query: idleDays ? { idle_days: idleDays } : {} }),
  });
  const periods = [
    { value: "0", label: t("All groups and aliases") },
    ...IDLE_DAYS.map((n) => ({ value: String(n), label: t("No mail for {n} days", { n }) })),
  ];
  return (
    <Page
      title={t("Group activity")}
      about={t(
        "This report shows when each group, mailing list and alias last received mail, directly or through an alias, a forward or another group. A group without mail may still grant permissions.",
      )}
      actions={
        <Button
          variant="default"
          disabled={!report.data}
          onClick={() => report.data && exportReport(report.data)}
        >
          {t("Export as CSV")}
        </Button>
      }
    >
      <Group>
        <NativeSelect
          aria-label={t("Period")}
          data={periods}
          value={String(idleDays)}
          onChange={(e) => setIdleDays(Number(e.currentTarget.value))}
        />
      </Group>
      <Loaded query={report}>
        {(data) => (
          <>
            <Coverage
              report={data}
              isTooShort={idleDays > 0 && (data.since ?? 0) > report.dataUpdatedAt - idleDays * DAY}
            />
            {data.items.length === 0 ? (
              <Empty title={t("No group or alias matches")} />
            ) : (
              <ActivityTable rows={data.items} />
            )}
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Coverage({
  report: { nodes, silent },
  isTooShort,
}: {
  report: Report;
  isTooShort: boolean;
}): ReactElement {
  return (
    <>
      {silent.length > 0 && (
        <Alert color="yellow" variant="light">
          {t("The report lacks the mail of these nodes, which did not respond: {hosts}", {
            hosts: silent.join(", "),
          })}
        </Alert>
      )}
      {isTooShort && (
        <Alert color="yellow" variant="light">
          {t(
            "Recording began during the selected period, so these groups and aliases may have received mail before that.",
          )}
        </Alert>
      )}
      <div>
        {nodes.map(({ host, since }) => (
          <Text key={host} size="sm" c="dimmed">
            {t("{host} has recorded since {time}.", { host, time: when(since) })}
          </Text>
        ))}
      </div>
    </>
  );
}

function ActivityTable({ rows }: { rows: Activity[] }): ReactElement {
  return (
    <Sortable
      label={t("Group activity")}
      rows={rows}
      rowKey={(row) => row.id}
      dense
      columns={[
        { title: t("Name"), cell: (row) => row.name, by: true },
        { title: t("Type"), cell: (row) => KINDS[row.kind], by: true },
        { title: t("Address"), cell: (row) => row.mail, by: true },
        { title: t("Created"), cell: (row) => when(row.created), by: (row) => row.created },
        {
          title: t("Last received"),
          cell: (row) => (row.last_received ? when(row.last_received) : t("None recorded")),
          by: (row) => row.last_received ?? 0,
        },
      ]}
    />
  );
}
