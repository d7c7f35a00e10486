import { Button, Group, Paper, Stack, Switch, Text, Textarea, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { useBase } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { lines } from "../../shared/format";
import { t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { fieldError, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { describeSchedule, type PollSchedule, PollScheduleFields } from "./poll-schedule";
import { serverInput, ServerFields, Talk } from "./relay";
import { RemoveButton } from "../../shared/parts/remove";
import { Sortable } from "./sortable";

type Pickup = Schemas["EtrnServerView"];

/** Servers where mail waits until they are asked for it. */
export function Pickups({ domains }: { domains: string[] }) {
  const pickups = useQuery({ queryKey: ["pickups"], queryFn: () => api("get", "/etrn") });
  const [opened, setOpened] = useState<{ pickup?: Pickup } | null>(null);
  return (
    <Paper withBorder p="md">
      <Stack>
        <Group justify="space-between">
          <Title order={2} size="h4">{t("ETRN polling")}</Title>
          <Button variant="default" onClick={() => setOpened({})}>{t("Add a server")}</Button>
        </Group>
        <Text size="sm">{t("Some providers queue your inbound mail until your server requests it with ETRN.")}</Text>
        <Loaded query={pickups}>
          {(found) => found.length === 0 ? null : (
            <Sortable label={t("ETRN servers")} rows={found} rowKey={(one) => one.id} onOpen={(pickup) => setOpened({ pickup })}
              columns={[
                { title: t("Server"), cell: (one) => one.server.host, by: true },
                { title: t("Domains"), cell: (one) => one.domains.join(", "), by: true },
                { title: t("Polling"), cell: (one) => (one.disabled ? t("disabled") : describeSchedule({ ...one, at: one.at ?? "" })) },
              ]} />
          )}
        </Loaded>
        {opened && <PickupEditor before={opened.pickup} domains={domains} close={() => setOpened(null)} />}
      </Stack>
    </Paper>
  );
}

function PickupEditor({ before, domains, close }: { before?: Pickup; domains: string[]; close: () => void }) {
  const base = useBase(before, { listedBy: "id" });
  const queries = useQueryClient();
  const [server, setServer] = useState(serverInput(before?.server));
  const [wanted, setWanted] = useState((before?.domains ?? domains).join("\n"));
  const [schedule, setSchedule] = useState<PollSchedule>({ every: before?.every ?? 15, at: before?.at ?? "", during: before?.during ?? "" });
  const [disabled, setDisabled] = useState(before?.disabled ?? false);
  const save = useMutation({
    mutationFn: () => {
      const body = { server, domains: lines(wanted), ...schedule, disabled, description: before?.description ?? "" };
      return before ? api("put", "/etrn/{id}", { at: { id: before.id }, body, base }) : api("post", "/etrn", { body });
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  const ask = useMutation({ mutationFn: (id: string) => api("post", "/etrn/{id}/poll", { at: { id } }) });
  return (
    <Editor title={before?.server.host ?? t("Add a server")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}
      extra={before && <RemoveButton what={before.server.host} consequence={t("This server will no longer be polled for mail.")} onRemoved={close} remove={() => api("delete", "/etrn/{id}", { at: { id: before.id } })} />}>
      <ServerFields value={server} found={before?.server} error={save.error} onChange={setServer} />
      <Textarea label={t("Domains to request mail for")} description={t("One per line")} required autosize minRows={2} value={wanted} error={fieldError(save.error, "domains")} onChange={(e) => setWanted(e.currentTarget.value)} autoCapitalize="none" spellCheck={false} />
      <PollScheduleFields value={schedule} error={save.error} onChange={(change) => setSchedule({ ...schedule, ...change })} />
      <Switch label={t("Enabled")} checked={!disabled} onChange={(e) => setDisabled(!e.currentTarget.checked)} />
      {before && (
        <>
          <Group><Button variant="default" loading={ask.isPending} onClick={() => ask.mutate(before.id)}>{t("Poll now")}</Button></Group>
          <ProblemAlert error={ask.error} />
          {ask.data && <Talk tried={ask.data} good={t("The server accepted the ETRN request")} bad={t("The ETRN request failed")} />}
        </>
      )}
    </Editor>
  );
}
