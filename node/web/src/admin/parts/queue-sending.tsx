// The controls that decide when queued mail is sent: the hold, the sending window and the forwarding mode of a split domain.
import { Alert, Button, Group, NativeSelect, Stack, Switch, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { useBase } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { fieldError, Loaded, ProblemAlert } from "../../shared/parts/feedback";

type Forwarding = Schemas["ForwardingForm"];

/** A mutation that reloads the page's data and then calls `done`. */
function useChange<T = void>(request: (input: T) => Promise<unknown>, done?: () => void) {
  const queries = useQueryClient();
  return useMutation({
    mutationFn: request,
    onSuccess: async () => {
      await queries.invalidateQueries();
      done?.();
    },
  });
}

function ScheduleSelect({ none, value, error, onChange }: { none: string; value: string; error: unknown; onChange: (name: string) => void }) {
  const schedules = useQuery({ queryKey: ["times"], queryFn: () => api("get", "/schedules") }).data?.items ?? [];
  const options = schedules.map(({ name, times }) => ({ value: name, label: `${name} (${times})` }));
  return (
    <NativeSelect label={t("Schedule")} description={t("Schedules are defined on the page Networks and schedules.")} data={[{ value: "", label: none }, ...options]}
      value={value} error={fieldError(error, "schedule")} onChange={(e) => onChange(e.currentTarget.value)} />
  );
}

function describeWindow({ schedule, is_sending }: Schemas["SendingView"]): string {
  if (!schedule) return t("Outbound mail is sent immediately.");
  return is_sending
    ? t("Outbound mail is sent during the schedule {schedule}. The window is open.", { schedule })
    : t("Outbound mail is sent during the schedule {schedule}. The window is closed.", { schedule });
}

export function QueueSending({ canChange, hasWaiting }: { canChange: boolean; hasWaiting: boolean }) {
  const sending = useQuery({ queryKey: ["queue", "sending"], queryFn: () => api("get", "/queue/sending"), refetchInterval: 10_000 });
  const hold = useChange((held: boolean) => api("patch", "/queue/sending", { body: { held } }));
  const flush = useChange(() => api("post", "/queue/flush"));
  const [isEditing, setEditing] = useState(false);
  return (
    <Loaded query={sending}>
      {(state) => (
        <Stack gap="xs">
          {state.held
            ? <Alert color="yellow" variant="light" title={t("The queue is on hold")}>{t("No mail is sent to other servers. Local delivery continues, and held mail does not expire.")}</Alert>
            : <Text size="sm">{describeWindow(state)}</Text>}
          {canChange && (
            <Group gap="xs">
              <Button variant={state.held ? "filled" : "default"} loading={hold.isPending} onClick={() => hold.mutate(!state.held)}>{state.held ? t("Release the queue") : t("Hold the queue")}</Button>
              <Button variant="default" onClick={() => setEditing(true)}>{t("Sending window")}</Button>
              {hasWaiting && !state.held && <Button variant="default" loading={flush.isPending} onClick={() => flush.mutate()}>{t("Send waiting mail now")}</Button>}
            </Group>
          )}
          <ProblemAlert error={hold.error ?? flush.error} />
          {isEditing && <WindowEditor saved={state.schedule} close={() => setEditing(false)} />}
        </Stack>
      )}
    </Loaded>
  );
}

function WindowEditor({ saved, close }: { saved: string; close: () => void }) {
  const [schedule, setSchedule] = useState(saved);
  const save = useChange(() => api("patch", "/queue/sending", { body: { schedule } }), close);
  return (
    <Editor title={t("Sending window")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}>
      <Text size="sm">{t("Outside the schedule, mail for external domains waits in the queue.")}</Text>
      <ScheduleSelect none={t("Always")} value={schedule} error={save.error} onChange={setSchedule} />
    </Editor>
  );
}

function describeMode({ mode, schedule = "" }: Forwarding): string {
  if (mode === "schedule") return t("Mail is forwarded during the schedule {schedule}, and after ETRN.", { schedule });
  return mode === "etrn" ? t("Mail is forwarded only after ETRN.") : t("Mail is forwarded immediately.");
}

export function SplitDomainForwarding({ id }: { id: string }) {
  const stored = useQuery({ queryKey: ["forwarding", id], queryFn: () => api("get", "/domains/{id}/split-domain/forwarding", { at: { id } }) });
  const [isEditing, setEditing] = useState(false);
  return (
    <Loaded query={stored}>
      {(saved) => (
        <Group>
          <Text size="sm">{describeMode(saved)} {saved.exclude_aliases && t("Mail for domain aliases is not forwarded.")}</Text>
          <Button variant="default" onClick={() => setEditing(true)}>{t("Forwarding options")}</Button>
          {isEditing && <ForwardingEditor id={id} saved={saved} close={() => setEditing(false)} />}
        </Group>
      )}
    </Loaded>
  );
}

function ForwardingEditor({ id, saved, close }: { id: string; saved: Forwarding; close: () => void }) {
  const base = useBase(saved);
  const [draft, setDraft] = useState(saved);
  const save = useChange(() => api("put", "/domains/{id}/split-domain/forwarding", { at: { id }, body: draft, base }), close);
  const modes = [
    { value: "immediate", label: t("Immediately|forwarding") },
    { value: "schedule", label: t("During a schedule") },
    { value: "etrn", label: t("Only after ETRN") },
  ];
  return (
    <Editor title={t("Forwarding options")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}>
      <NativeSelect label={t("When to forward mail")} data={modes} value={draft.mode} onChange={(e) => setDraft({ ...draft, mode: e.currentTarget.value as Forwarding["mode"] })} />
      {draft.mode === "schedule" && <ScheduleSelect none="" value={draft.schedule ?? ""} error={save.error} onChange={(schedule) => setDraft({ ...draft, schedule })} />}
      <Switch label={t("Do not forward mail for domain aliases")} description={t("Unknown recipients in an alias of the domain are rejected.")}
        checked={draft.exclude_aliases ?? false} onChange={(e) => setDraft({ ...draft, exclude_aliases: e.currentTarget.checked })} />
    </Editor>
  );
}
