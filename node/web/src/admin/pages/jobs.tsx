// The background jobs of all nodes, with their last results.

import { Alert, Table, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { when } from "../../shared/format";
import { t } from "../../shared/language";
import { Loaded } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";

type Job = Schemas["BackgroundJob"];

const REFRESH_MS = 5000;

const STATE_LABELS: Record<Job["state"], string> = {
  started: t("Started|job"),
  completed: t("Completed|job"),
  failed: t("Failed"),
  standby: t("Runs on another node"),
};

export function JobsPage(): ReactElement {
  const jobs = useQuery({ queryKey: ["jobs"], queryFn: () => api("get", "/jobs"), refetchInterval: REFRESH_MS });
  return (
    <Page title={t("Background jobs")} about={t("The last result of each job since its node started. Failed jobs are listed first and are retried automatically.")}>
      <Loaded query={jobs}>
        {({ items, silent }) => (
          <>
            {silent.length > 0 && <Alert color="orange">{t("Unreachable: {hosts}", { hosts: silent.join(", ") })}</Alert>}
            <JobTable jobs={items} />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function JobTable({ jobs }: { jobs: Job[] }): ReactElement {
  return (
    <Table.ScrollContainer minWidth={640} type="native" tabIndex={0}>
      <Table aria-label={t("Background jobs")}>
        <Table.Thead>
          <Table.Tr>
            <Table.Th>{t("Name")}</Table.Th>
            <Table.Th>{t("Node")}</Table.Th>
            <Table.Th>{t("Status")}</Table.Th>
            <Table.Th>{t("Last run")}</Table.Th>
            <Table.Th>{t("Restarts after a failure")}</Table.Th>
          </Table.Tr>
        </Table.Thead>
        <Table.Tbody>{jobs.map((job, index) => <JobRow key={index} job={job} />)}</Table.Tbody>
      </Table>
    </Table.ScrollContainer>
  );
}

function JobRow({ job }: { job: Job }): ReactElement {
  return (
    <Table.Tr>
      <Table.Td>{job.name}</Table.Td>
      <Table.Td>{job.node}</Table.Td>
      <Table.Td>
        {STATE_LABELS[job.state]}
        {job.error && <Text size="sm" c="red" className="wrap">{job.error}</Text>}
      </Table.Td>
      <Table.Td>{job.last_run ? when(job.last_run) : "—"}</Table.Td>
      <Table.Td>{job.restarts}</Table.Td>
    </Table.Tr>
  );
}
