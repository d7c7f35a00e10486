// The Mobile devices tab of a user's page. Its buttons take effect immediately.

import { Alert, Button, Group, NativeSelect, Paper, Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { DeviceList, REFRESH_INTERVAL_MS } from "../../../shared/parts/devices/list";
import { Empty, Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { RemoveButton } from "../../../shared/parts/remove";
import { useChange } from "../../../shared/parts/sharing/home";
import { useRights } from "../../../shared/session";
import { useDownload } from "../../parts/download";
import { DURATIONS } from "../debug-logging";
import { AdminActions } from "./actions";

type User = Schemas["UserView"];
type State = Schemas["UserDevices"];

export function UserDevices({ user }: { user: User }): ReactElement {
  const query = useQuery({
    queryKey: ["user-devices", user.id],
    queryFn: () => api("get", "/users/{id}/devices", { at: { id: user.id } }),
    refetchInterval: REFRESH_INTERVAL_MS,
    staleTime: 0,
  });
  return (
    <Loaded query={query}>
      {(state) => (
        <>
          {!state.service_enabled && <Alert color="yellow" variant="light" role="status">{t("ActiveSync is turned off for all users. Devices receive neither data nor wipe requests.")}</Alert>}
          {state.items.length === 0
            ? <Empty title={t("{name} has no mobile devices", { name: user.name })} />
            : <DeviceList devices={state.items} actions={(device) => <AdminActions device={device} />} />}
          <Access user={user} state={state} />
          <Trace user={user} until={state.trace_until} />
        </>
      )}
    </Loaded>
  );
}

function Access({ user, state }: { user: User; state: State }): ReactElement {
  const at = { id: user.id };
  const change = useChange((enabled: boolean) => api("put", "/users/{id}/activesync", { at, body: { enabled } }));
  const { changeAccounts } = useRights();
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Title order={2} size="h4">{t("ActiveSync access")}</Title>
        <Text size="sm" role="status">
          {state.enabled ? t("ActiveSync is turned on for this user.") : t("ActiveSync is turned off for this user. The devices receive no data, but they still receive wipe requests.")}
        </Text>
        {changeAccounts && (
          <Group gap="xs">
            <Button variant="default" loading={change.isPending} onClick={() => change.mutate(!state.enabled)}>{state.enabled ? t("Turn off ActiveSync") : t("Turn on ActiveSync")}</Button>
            {state.items.some((device) => !device.wipe) && (
              <RemoveButton label={t("Wipe account from all devices")} what={user.name} title={t("Wipe the account of {name} from all devices?", { name: user.name })}
                remove={() => api("post", "/users/{id}/activesync/wipe", { at })} onRemoved={() => undefined}
                consequence={t("Each device deletes the data of this account when it next connects. A device that does not support this keeps the data, but can no longer synchronise.")} />
            )}
          </Group>
        )}
        <ProblemAlert error={change.error} />
      </Stack>
    </Paper>
  );
}

function Trace({ user, until }: { user: User; until: State["trace_until"] }): ReactElement {
  const [minutes, setMinutes] = useState("60");
  const change = useChange((minutes: number) => api("put", "/users/{id}/activesync/trace", { at: { id: user.id }, body: { minutes } }));
  const download = useDownload();
  const { changeAccounts } = useRights();
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Title order={2} size="h4">{t("Protocol trace")}</Title>
        <Text size="sm">{t("The trace records the sign-ins and the IMAP, POP3, SMTP, DAV, JMAP, ActiveSync and EWS requests of this user on all nodes. It contains neither the content of items nor credentials.")}</Text>
        <Text size="sm" fw={600} role="status">{until ? t("The trace is running until {time}.", { time: when(until) }) : t("No trace is running.")}</Text>
        <Group gap="xs" align="flex-end">
          {changeAccounts && !until && <NativeSelect label={t("Turn off after")} data={DURATIONS} value={minutes} onChange={(event) => setMinutes(event.currentTarget.value)} />}
          {changeAccounts && <Button variant="default" loading={change.isPending} onClick={() => change.mutate(until ? 0 : Number(minutes))}>{until ? t("Stop trace") : t("Start trace")}</Button>}
          <Button variant="default" loading={download.isPending} onClick={() => download.mutate(`/users/${user.id}/activesync/trace`)}>{t("Download trace")}</Button>
        </Group>
        <ProblemAlert error={change.error ?? download.error} />
      </Stack>
    </Paper>
  );
}
