// A plan for backups, and how it has fared.

import { Alert, Badge, Button, Group, List, Paper, Progress, SimpleGrid, Stack, Text, Title } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { bytes, span, when } from "../../../shared/format";
import { plural, said, t } from "../../../shared/language";
import { Confirm, ProblemAlert } from "../../../shared/parts/feedback";
import { useRights } from "../../../shared/session";
import { useDownload } from "../../parts/download";

export type Plan = Schemas["BackupPlan"];

export const WEEKDAYS = [t("Mon"), t("Tue"), t("Wed"), t("Thu"), t("Fri"), t("Sat"), t("Sun")];

export const messageCount = (count: number) => plural(count, "{n} message", "{n} messages");
const mailboxCount = (count: number) => plural(count, "{n} mailbox", "{n} mailboxes");

export function PlanCard({ plan, onEdit, onBrowse }: { plan: Plan; onEdit: () => void; onBrowse: () => void }) {
  const queries = useQueryClient();
  const rights = useRights();
  const [takingOver, setTakingOver] = useState(false);
  const ask = useMutation({
    mutationFn: (what: "runs" | "restore-tests" | "take-over") => api("post", `/backup-plans/{id}/${what}`, { at: { id: plan.id } }),
    onSuccess: async () => {
      setTakingOver(false);
      await queries.invalidateQueries({ queryKey: ["backup-plans"] });
    },
  });
  const report = useDownload();
  const { timetable, retention, progress, last_good: good } = plan;
  const days = timetable.weekdays.length === 7 ? t("Every day") : timetable.weekdays.map((day) => WEEKDAYS[day - 1]).join(", ");
  const schedule = { days, time: timetable.time, zone: plan.zone };
  const scheduled = plan.next ? t("{days} at {time} ({zone}); next run: {next}.", { ...schedule, next: when(plan.next) }) : t("{days} at {time} ({zone}).", schedule);
  const kept = {
    days: plural(retention.days, "{n} day", "{n} days"), weeks: plural(retention.weeks, "{n} week", "{n} weeks"), months: plural(retention.months, "{n} month", "{n} months"),
  };
  return (
    <Paper withBorder p="md" component="section" aria-label={plan.name}>
      <Stack>
        <div>
          <Group gap="sm">
            <Title order={2} size="h4" className="wrap">{plan.name}</Title>
            {plan.paused && <Badge color="yellow" variant="light">{t("paused")}</Badge>}
          </Group>
          <Text size="sm" c="dimmed" className="wrap">{plan.place}</Text>
        </div>
        {plan.troubles.map((trouble) => (
          <Alert key={trouble.key} color={trouble.grave ? "red" : "yellow"} variant="light" title={said(sentence(trouble.message))} className="wrap">{said(sentence(trouble.remedy))}</Alert>
        ))}
        <div role="status">
          {progress ? (
            <Stack gap={4}>
              <Text size="sm">
                {plural(progress.mailboxes, "{job}: {step}; {done} of {n} mailbox, {size}", "{job}: {step}; {done} of {n} mailboxes, {size}",
                  { job: progress.job === "backup" ? t("Backup") : t("Restore test"), step: said(progress.step), done: progress.done, size: bytes(progress.bytes) })}
              </Text>
              <Progress aria-label={t("Progress")} value={(100 * progress.done) / Math.max(progress.mailboxes, 1)} />
              {plan.remaining_seconds != null && <Text size="sm" c="dimmed">{t("About {time} left", { time: span(Math.max(plan.remaining_seconds, 60) * 1000) })}</Text>}
            </Stack>
          ) : plan.asked.length > 0 && <Text size="sm">{t("The job will start shortly.")}</Text>}
        </div>
        <SimpleGrid cols={{ base: 1, sm: 2 }}>
          <Fact label={t("Latest complete restore point")}>
            {good ? t("{time}: {mailboxes} with {messages}, {size}", { time: when(good.at), mailboxes: mailboxCount(good.mailboxes), messages: messageCount(good.messages), size: bytes(good.bytes) }) : t("None yet")}
          </Fact>
          <Fact label={t("Schedule|backup")}>
            {plan.paused ? t("Manual only.") : scheduled} {t("Retention: all restore points for {days}, weekly for {weeks}, monthly for {months}.", kept)}
          </Fact>
          <Fact label={t("Last run")}>{plan.last ? <Run run={plan.last} /> : t("None yet")}</Fact>
          <Fact label={t("Last restore test")}>{plan.rehearsal ? <Rehearsal rehearsal={plan.rehearsal} /> : t("None yet")}</Fact>
        </SimpleGrid>
        {!takingOver && <ProblemAlert error={ask.error ?? report.error} />}
        {rights.full && (
          <Group>
            <Button onClick={onBrowse}>{t("Restore items")}</Button>
            {plan.foreign
              ? <Button variant="default" onClick={() => setTakingOver(true)}>{t("Take over")}</Button>
              : <Button variant="default" onClick={() => ask.mutate("runs")}>{t("Back up now")}</Button>}
            <Button variant="default" onClick={() => ask.mutate("restore-tests")}>{t("Run recovery drill")}</Button>
            {plan.rehearsal && <Button variant="default" loading={report.isPending} onClick={() => report.mutate(`/backup-plans/${plan.id}/drill-report`)}>{t("Download drill report")}</Button>}
            <Button variant="default" onClick={onEdit}>{t("Edit")}</Button>
          </Group>
        )}
      </Stack>
      <Confirm opened={takingOver} title={t("Take over this backup job?")} action={t("Take over")} busy={ask.isPending} error={ask.error}
        onConfirm={() => ask.mutate("take-over")} onClose={() => setTakingOver(false)}>
        {t("This cluster will write its backups to {place}. The cluster that used this destination before can no longer back up to it.", { place: plan.place })}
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

function Run({ run }: { run: Schemas["BackupReport"] }) {
  const seconds = Math.ceil((run.ended - run.began) / 1000);
  return (
    <>
      {when(run.began)}: {run.error
        ? t("failed. {error}", { error: said(sentence(run.error)) })
        : t("{sent} uploaded and verified in {duration}; {stored} stored in total.",
          { sent: bytes(run.sent), duration: seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`, stored: bytes(run.stored) })}
      <Lines title={t("Could not be read")} lines={run.missed} />
      <Lines title={t("Missing or damaged at the destination")} lines={run.damaged} />
      <Lines title={t("Older restore points with missing data")} lines={run.lacking.map((point) => t("Restore point {point}", { point: String(point) }))} />
      <Lines title={t("Old restore points could not be deleted")} lines={run.untidy ? [sentence(run.untidy)] : []} />
    </>
  );
}

function Rehearsal({ rehearsal }: { rehearsal: Schemas["RestoreTestReport"] }) {
  return (
    <>
      {when(rehearsal.began)}: {rehearsal.passed
        ? t("passed. {messages} restored and verified.", { messages: messageCount(rehearsal.messages) })
        : t("failed. {error}", { error: said(sentence(rehearsal.error ?? "")) })}
      {!!rehearsal.recovery_ms && <Text size="sm">{t("Recovery time: {time}", { time: span(Math.max(rehearsal.recovery_ms, 1000)) })}</Text>}
      <Lines title={t("Not restored correctly")} lines={rehearsal.differences} />
      <Lines title={t("Missing or damaged")} lines={rehearsal.damaged} />
    </>
  );
}
