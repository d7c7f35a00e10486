import { Alert, Group, Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { when } from "../../shared/format";
import { t } from "../../shared/language";
import { ProblemAlert } from "../../shared/parts/feedback";
import { type Choice, type Column, Listing } from "../../shared/parts/listing";
import { RemoveButton } from "../../shared/parts/remove";

type Message = Schemas["ScheduledMessage"];

const REFRESH_INTERVAL_MS = 15_000;

const subjectOf = (message: Message) => message.subject || t("(no subject)");

const COLUMNS: Column<Message>[] = [
  { title: t("Subject"), cell: subjectOf },
  { title: t("User"), cell: (message) => message.user || message.sender },
  { title: t("To"), cell: (message) => <Text size="sm" lineClamp={3}>{message.recipients.join(", ")}</Text> },
  { title: t("Send time"), cell: (message) => when(message.send_at) },
];

/** Lists the scheduled messages that match the queue's search text. */
export function ScheduledMessages({ text, canCancel }: { text: string; canCancel: boolean }) {
  const [selected, setSelected] = useState<string[]>([]);
  const { data, error } = useQuery({
    queryKey: ["queue", "scheduled", text],
    queryFn: () => api("get", "/queue/scheduled", { query: { text } }),
    refetchInterval: REFRESH_INTERVAL_MS,
    gcTime: 0,
  });
  if (!data || (data.total === 0 && !data.incomplete)) return <ProblemAlert error={error} />;
  const ids = data.items.map((message) => message.id).filter((id) => selected.includes(id));
  const choice: Choice<Message> = {
    name: subjectOf,
    isChosen: (message) => ids.includes(message.id),
    choose: (messages, isSelected) => {
      const changed = messages.map((message) => message.id);
      setSelected(isSelected ? [...ids, ...changed] : ids.filter((id) => !changed.includes(id)));
    },
  };
  return (
    <Stack gap="xs">
      <Title order={2} size="h4">{t("Scheduled messages")}</Title>
      <ProblemAlert error={error} />
      {data.incomplete && <Alert color="yellow" variant="light">{t("A store did not respond, so scheduled messages may be missing.")}</Alert>}
      <Listing label={t("Scheduled messages")} columns={COLUMNS} rows={data.items} rowKey={(message) => message.id} choice={canCancel ? choice : undefined} />
      {data.total > data.items.length && (
        <Text size="sm">{t("Only the first {shown} of {total} scheduled messages are listed. Narrow the search.", { shown: data.items.length, total: data.total })}</Text>
      )}
      {ids.length > 0 && (
        <Group>
          <RemoveButton
            label={t("Cancel delivery")}
            what={t("Scheduled messages")}
            title={t("Cancel the delivery of the selected messages?")}
            consequence={t("The messages will not be sent, and their senders will be notified.")}
            remove={() => api("post", "/queue/scheduled/cancel", { body: { ids } })}
            onRemoved={() => setSelected([])}
          />
        </Group>
      )}
    </Stack>
  );
}
