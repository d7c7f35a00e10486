// A plan for backups, and how it has fared.

import { Alert, Badge, Button, Group, List, Paper, Progress, SimpleGrid, Stack, Text, Title } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { Confirm, ProblemAlert } from "../../../shared/parts/feedback";
import { useRights } from "../../../shared/session";

export type Plan = Schemas["BackupPlan"];

export const WEEKDAYS = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];

/** A number with its word. */
export const counted = (count: number, one: string, many = `${one}s`) => `${count.toLocaleString()} ${count === 1 ? one : many}`;

export function PlanCard({ plan, onEdit, onBrowse }: { plan: Plan; onEdit: () => void; onBrowse: () => void }) {
  const queries = useQueryClient();
  const rights = useRights();
  const [takingOver, setTakingOver] = useState(false);
  const ask = useMutation({
    mutationFn: (what: "runs" | "rehearsals" | "take-over") => api("post", `/backup-plans/{id}/${what}`, { at: { id: plan.id } }),
    onSuccess: async () => {
      setTakingOver(false);
      await queries.invalidateQueries({ queryKey: ["backup-plans"] });
    },
  });
  const { timetable, retention, progress, last_good: good } = plan;
  const days = timetable.weekdays.length === 7 ? "Every day" : timetable.weekdays.map((day) => WEEKDAYS[day - 1]).join(", ");
  return (
    <Paper withBorder p="md" component="section" aria-label={plan.name}>
      <Stack>
        <div>
          <Group gap="sm">
            <Title order={2} size="h4" className="wrap">{plan.name}</Title>
            {plan.paused && <Badge color="yellow" variant="light">paused</Badge>}
          </Group>
          <Text size="sm" c="dimmed" className="wrap">{plan.place}</Text>
        </div>
        {plan.troubles.map((trouble) => (
          <Alert key={trouble.key} color={trouble.grave ? "red" : "yellow"} variant="light" title={sentence(trouble.message)} className="wrap">{sentence(trouble.remedy)}</Alert>
        ))}
        <div role="status">
          {progress ? (
            <Stack gap={4}>
              <Text size="sm">{progress.job === "backup" ? "Backup" : "Restore test"}: {progress.step}; {progress.done} of {counted(progress.mailboxes, "mailbox", "mailboxes")}, {bytes(progress.bytes)}</Text>
              <Progress aria-label="Progress" value={(100 * progress.done) / Math.max(progress.mailboxes, 1)} />
            </Stack>
          ) : plan.asked.length > 0 && <Text size="sm">The job will start shortly.</Text>}
        </div>
        <SimpleGrid cols={{ base: 1, sm: 2 }}>
          <Fact label="Latest complete restore point">
            {good ? `${when(good.at)}: ${counted(good.mailboxes, "mailbox", "mailboxes")} with ${counted(good.messages, "message")}, ${bytes(good.bytes)}` : "None yet"}
          </Fact>
          <Fact label="Schedule">
            {plan.paused ? "Manual only" : `${days} at ${timetable.time} (${plan.zone})${plan.next ? `; next run: ${when(plan.next)}` : ""}`}.
            Retention: all restore points for {counted(retention.days, "day")}, weekly for {counted(retention.weeks, "week")}, monthly for {counted(retention.months, "month")}.
          </Fact>
          <Fact label="Last run">{plan.last ? <Run run={plan.last} /> : "None yet"}</Fact>
          <Fact label="Last restore test">{plan.rehearsal ? <Rehearsal rehearsal={plan.rehearsal} /> : "None yet"}</Fact>
        </SimpleGrid>
        {!takingOver && <ProblemAlert error={ask.error} />}
        {rights.full && (
          <Group>
            <Button onClick={onBrowse}>Restore items</Button>
            {plan.foreign
              ? <Button variant="default" onClick={() => setTakingOver(true)}>Take over</Button>
              : <Button variant="default" onClick={() => ask.mutate("runs")}>Back up now</Button>}
            <Button variant="default" onClick={() => ask.mutate("rehearsals")}>Run restore test</Button>
            <Button variant="default" onClick={onEdit}>Edit</Button>
          </Group>
        )}
      </Stack>
      <Confirm opened={takingOver} title="Take over this backup job?" action="Take over" busy={ask.isPending} error={ask.error}
        onConfirm={() => ask.mutate("take-over")} onClose={() => setTakingOver(false)}>
        This cluster will write its backups to {plan.place}. The cluster that used this destination before can no longer back up to it.
      </Confirm>
    </Paper>
  );
}

function Fact({ label, children }: { label: string; children: ReactNode }) {
  return (
    <div>
      <Text size="sm" c="dimmed">{label}</Text>
      <Text component="div" className="wrap">{children}</Text>
    </div>
  );
}

function Lines({ title, lines }: { title: string; lines: string[] }) {
  if (lines.length === 0) return null;
  return (
    <>
      <Text size="sm" fw={600} mt={4}>{title}</Text>
      <List size="sm">{lines.map((line) => <List.Item key={line} className="wrap">{line}</List.Item>)}</List>
    </>
  );
}

function Run({ run }: { run: Schemas["BackupRun"] }) {
  const seconds = Math.ceil((run.ended - run.began) / 1000);
  return (
    <>
      {when(run.began)}: {run.error
        ? `failed. ${sentence(run.error)}`
        : `${bytes(run.sent)} uploaded and verified in ${seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`}; ${bytes(run.stored)} stored in total.`}
      <Lines title="Could not be read" lines={run.missed} />
      <Lines title="Missing or damaged at the destination" lines={run.damaged} />
      <Lines title="Older restore points with missing data" lines={run.lacking.map((point) => `Restore point ${point}`)} />
      <Lines title="Old restore points could not be deleted" lines={run.untidy ? [sentence(run.untidy)] : []} />
    </>
  );
}

function Rehearsal({ rehearsal }: { rehearsal: Schemas["BackupRehearsal"] }) {
  return (
    <>
      {when(rehearsal.began)}: {rehearsal.passed
        ? `passed. ${counted(rehearsal.messages, "message")} restored and verified.`
        : `failed. ${sentence(rehearsal.error ?? "")}`}
      <Lines title="Not restored correctly" lines={rehearsal.differences} />
      <Lines title="Missing or damaged" lines={rehearsal.damaged} />
    </>
  );
}
