import { Button, Group, List, Stack, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { bytes, when } from "../../shared/format";
import { Editor } from "../../shared/parts/editor";
import { Empty, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { RemoveButton } from "../../shared/parts/remove";
import { useRights } from "../../shared/session";
import { Sortable } from "../parts/sortable";

type Entry = Schemas["QueueEntry"];

export function QueuePage() {
  const queries = useQueryClient();
  const rights = useRights();
  const queue = useQuery({ queryKey: ["queue"], queryFn: () => api("get", "/queue", { query: { limit: 500 } }), refetchInterval: 10_000 });
  const retry = useMutation({ mutationFn: () => api("post", "/queue/retry"), onSuccess: () => queries.invalidateQueries() });
  const [opened, setOpened] = useState<Entry | null>(null);
  return (
    <Page title="Queue" about="These messages have been accepted but not yet delivered to all recipients. Delivery is retried automatically."
      actions={rights.full && Boolean(queue.data?.length) && (
        <Button variant="default" loading={retry.isPending} onClick={() => retry.mutate()}>Retry all now</Button>
      )}>
      <ProblemAlert error={retry.error} />
      <Loaded query={queue}>
        {(found) =>
          found.length === 0 ? (
            <Empty title="The queue is empty">No messages are waiting for delivery.</Empty>
          ) : (
            <Sortable label="Queue" rows={found} rowKey={(entry) => entry.id} onOpen={setOpened}
              columns={[
                { title: "From", cell: (entry) => entry.sender || "delivery report", by: true },
                { title: "To", cell: (entry) => summary(entry), by: true },
                { title: "Accepted", cell: (entry) => when(entry.accepted), by: (entry) => entry.accepted },
                { title: "Next attempt", cell: (entry) => when(entry.due), by: (entry) => entry.due },
                { title: "Size", cell: (entry) => bytes(entry.size), by: (entry) => entry.size },
              ]} />
          )
        }
      </Loaded>
      {opened && <EntryDialog entry={opened} close={() => setOpened(null)} full={rights.full} />}
    </Page>
  );
}

function summary(entry: Entry): string {
  const [first, ...others] = entry.recipients;
  if (!first) return "—";
  return others.length > 0 ? `${first.address} and ${others.length} more` : first.address;
}

function EntryDialog({ entry, close, full }: { entry: Entry; close: () => void; full: boolean }) {
  const queries = useQueryClient();
  const retry = useMutation({
    mutationFn: () => api("post", "/queue/{id}/retry", { at: { id: entry.id } }),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={`Message ${entry.id}`} opened onClose={close}
      extra={full && (
        <RemoveButton label="Delete message" what={`${entry.id} from the queue`} onRemoved={close} remove={() => api("delete", "/queue/{id}", { at: { id: entry.id } })}
          consequence="The message will not be delivered, and its sender will not receive a bounce." />
      )}>
      <Stack>
        <Text>From {entry.sender || "this node"}, accepted {when(entry.accepted)}, {bytes(entry.size)}</Text>
        <List>
          {entry.recipients.map((recipient) => (
            <List.Item key={recipient.address} className="wrap">
              {recipient.address} <Text span size="sm" c="dimmed">{recipient.attempts} attempts</Text>
              {recipient.last_error && <Text size="sm" c="red" className="wrap">{recipient.last_error}</Text>}
            </List.Item>
          ))}
        </List>
        <ProblemAlert error={retry.error} />
        {full && <Group><Button variant="default" loading={retry.isPending} onClick={() => retry.mutate()}>Retry now</Button></Group>}
      </Stack>
    </Editor>
  );
}
