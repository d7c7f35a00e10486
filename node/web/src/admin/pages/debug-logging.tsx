// The debug topics on the Log page.

import { Alert, Button, Checkbox, NativeSelect, Stack, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { plural, t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { ProblemAlert } from "../../shared/parts/feedback";
import { useRights } from "../../shared/session";

type Topic = Schemas["DebugTopic"];

const TOPICS: Record<Topic, { label: string; description: string }> = {
  smtp: { label: t("SMTP and queue"), description: t("Rejected and interrupted connections, and outbound sessions") },
  clients: { label: t("Client connections"), description: t("Failed HTTPS handshakes, and the reasons why HTTP and LDAP connections ended") },
  authentication: { label: t("Authentication"), description: t("Failed TLS handshakes, and errors of domain controller connections and stored credentials") },
  directories: { label: t("Directory connections"), description: t("Closed connections and unavailable change notifications") },
  cluster: { label: t("Cluster"), description: t("Connections between nodes, join requests and deferred tasks") },
};
export const DURATIONS = [
  { value: "15", label: t("15 minutes") },
  { value: "60", label: t("1 hour") },
  { value: "1440", label: t("24 hours") },
];
const QUERY_KEY = ["debug-logging"];

function useDebugLogging() {
  return useQuery({ queryKey: QUERY_KEY, queryFn: () => api("get", "/logs/debug"), refetchInterval: 30_000 }).data;
}

function useChange() {
  const queries = useQueryClient();
  return useMutation({
    mutationFn: (body: Schemas["DebugLoggingInput"]) => api("put", "/logs/debug", { body }),
    onSuccess: (state) => queries.setQueryData(QUERY_KEY, state),
  });
}

export function DebugLoggingButton() {
  const [opened, setOpened] = useState(false);
  const state = useDebugLogging();
  if (!useRights().full) return null;
  return (
    <>
      <Button variant="default" onClick={() => setOpened(true)}>{t("Debug logging")}</Button>
      {opened && <TopicEditor enabled={state?.nodes.flatMap((node) => node.topics) ?? []} close={() => setOpened(false)} />}
    </>
  );
}

function TopicEditor({ enabled, close }: { enabled: Topic[]; close: () => void }) {
  const [topics, setTopics] = useState([...new Set(enabled)]);
  const [minutes, setMinutes] = useState("60");
  const change = useChange();
  return (
    <Editor title={t("Debug logging")} opened onClose={close} busy={change.isPending} error={change.error}
      onSave={() => change.mutate({ topics, minutes: Number(minutes) }, { onSuccess: close })}>
      <Text size="sm">{t("All nodes log additional details about the selected topics. Debug logging ends after the selected time, or when a node restarts.")}</Text>
      <Checkbox.Group label={t("Topics")} value={topics} onChange={(chosen) => setTopics(chosen as Topic[])}>
        <Stack gap="sm" mt="xs">{Object.entries(TOPICS).map(([value, texts]) => <Checkbox key={value} value={value} {...texts} />)}</Stack>
      </Checkbox.Group>
      <NativeSelect label={t("Turn off after")} data={DURATIONS} value={minutes} onChange={(e) => setMinutes(e.currentTarget.value)} maw={240} />
    </Editor>
  );
}

/** Shows where debug logging is on. The nodes can differ, because a restart turns it off. */
export function DebugLoggingNotice() {
  const [state, change, rights] = [useDebugLogging(), useChange(), useRights()];
  const active = state?.nodes.filter((node) => node.topics.length > 0) ?? [];
  if (!state || active.length === 0) return null;
  return (
    <Alert variant="light" role="status" title={t("Debug logging is on")}>
      <Stack gap="xs" align="flex-start">
        {active.map(({ node, topics, seconds_left: seconds }) => (
          <Text key={node} size="sm" className="wrap">
            {plural(Math.ceil(seconds / 60), "{node}: {topics} ({n} minute left)", "{node}: {topics} ({n} minutes left)", { node, topics: topics.map((topic) => TOPICS[topic].label).join(", ") })}
          </Text>
        ))}
        {state.silent.length > 0 && <Text size="sm">{t("These nodes did not respond: {nodes}.", { nodes: state.silent.join(", ") })}</Text>}
        {rights.full && <Button variant="default" size="xs" loading={change.isPending} onClick={() => change.mutate({ topics: [], minutes: 1 })}>{t("Turn off debug logging")}</Button>}
        <ProblemAlert error={change.error} />
      </Stack>
    </Alert>
  );
}
