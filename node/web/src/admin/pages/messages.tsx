import { Alert, Badge, Button, Checkbox, Group, Select, Stack, Table, Text, TextInput, Timeline } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { bytes, when } from "../../shared/format";
import { Editor } from "../../shared/parts/editor";
import { Empty, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";
import { Sortable } from "../parts/sortable";

type Event = Schemas["MessageEvent"];

const COLORS: Record<string, string> = {
  accepted: "green", delivered: "green", sent: "green", refused: "red", failed: "red", deferred: "yellow", postponed: "yellow",
  sorted: "blue", discarded: "gray", corrected: "blue",
};

/** Display names of the event types whose API value is not the usual term. */
const EVENT_LABELS: Record<string, string> = { refused: "rejected", postponed: "temporarily rejected", sorted: "filed by rule", corrected: "reclassified" };
const eventLabel = (what?: string) => EVENT_LABELS[what ?? ""] ?? what ?? "";

export function MessagesPage() {
  const [typed, setTyped] = useState("");
  const [search, setSearch] = useState("");
  const [what, setWhat] = useState<string | null>(null);
  const [junk, setJunk] = useState(false);
  const messages = useQuery({
    queryKey: ["messages", search, what, junk],
    queryFn: () => api("get", "/messages", { query: { text: search, what: what ?? undefined, junk, limit: 100 } }),
  });
  const [opened, setOpened] = useState<Event[] | null>(null);
  const find = (event: FormEvent) => {
    event.preventDefault();
    setSearch(typed.trim());
    void messages.refetch();
  };
  return (
    <Page title="Message tracking" about="Trace any message from the last 30 days across all nodes, including rejected messages.">
      <form onSubmit={find}>
        <Group align="flex-end">
          <TextInput type="search" label="Address, domain, host or ID" placeholder="anna@example.com or @example.com" value={typed} flex="1 1 16rem" maw={420}
            onChange={(e) => setTyped(e.currentTarget.value)} autoCapitalize="none" spellCheck={false} />
          <Select label="Event" placeholder="any" clearable data={Object.keys(COLORS).map((value) => ({ value, label: eventLabel(value) }))} value={what} onChange={setWhat} w={160} />
          <Checkbox label="Spam only" checked={junk} onChange={(e) => setJunk(e.currentTarget.checked)} mb={8} />
          <Button type="submit" loading={messages.isFetching}>Search</Button>
        </Group>
      </form>
      <Loaded query={messages}>
        {(found) => {
          const groups = together(found.items);
          return (
            <Stack>
              {found.silent.length > 0 && (
                <Alert color="yellow" variant="light" title="The results may be incomplete">These nodes did not respond: {found.silent.join(", ")}.</Alert>
              )}
              {groups.length === 0 ? (
                <Empty title="No messages found">Messages that never reached this server are not listed. Ask the sender to check for a bounce or to look at the sending server’s log.</Empty>
              ) : (
                <Sortable label="Messages" rows={groups} rowKey={(group) => group[0]?.id ?? ""} onOpen={setOpened}
                  columns={[
                    { title: "Subject", cell: (group) => group.find((one) => one.subject)?.subject || "(no subject)", by: true },
                    { title: "From", cell: (group) => group[0]?.from || group[0]?.host || "delivery report", by: true },
                    { title: "To", cell: (group) => people(group), by: true },
                    { title: "Time", cell: (group) => when(group[0]?.at ?? 0), by: (group) => group[0]?.at },
                    { title: "Status", cell: (group) => <Outcome events={group} /> },
                  ]} />
              )}
            </Stack>
          );
        }}
      </Loaded>
      {opened && <MessageDialog events={opened} close={() => setOpened(null)} />}
    </Page>
  );
}

function together(events: Event[]): Event[][] {
  const groups = new Map<string, Event[]>();
  for (const event of events) groups.set(event.id ?? "", [...(groups.get(event.id ?? "") ?? []), event]);
  return [...groups.values()];
}

function people(group: Event[]): string {
  const [first, ...others] = group[0]?.to ?? [];
  return others.length > 0 ? `${first} and ${others.length} more` : (first ?? "—");
}

function Outcome({ events }: { events: Event[] }) {
  const last = (...whats: string[]) => events.filter((one) => whats.includes(one.what ?? "")).pop();
  const event = events.filter((one) => one.what !== "corrected").pop();
  if (!event) return null;
  const junk = ["accepted", "sorted", "delivered"].includes(event.what ?? "") && (last("sorted") ?? last("accepted"))?.junk;
  return <Badge variant="light" color={junk ? "yellow" : COLORS[event.what ?? ""]}>{junk ? "in Junk" : eventLabel(event.what)}</Badge>;
}

function MessageDialog({ events, close }: { events: Event[]; close: () => void }) {
  const first = events[0];
  const judged = events.filter((event) => event.by).pop();
  const rights = useRights();
  return (
    <Editor title={first?.subject || "(no subject)"} opened onClose={close} keep>
      <Timeline active={events.length} bulletSize={14}>
        {events.map((event, at) => (
          <Timeline.Item key={at} title={`${eventLabel(event.what)}${event.junk ? " (Junk folder)" : ""}`} color={COLORS[event.what ?? ""]}>
            <Text size="sm" className="wrap">{event.text}</Text>
            <Text size="sm" c="dimmed" className="wrap">
              {when(event.at ?? 0)} on {event.node}; from {event.from || "<> (delivery report)"}{event.host && `, ${event.host}`}{event.user && `, authenticated as ${event.user}`} to {(event.to ?? []).join(", ")}
              {event.size ? `; ${bytes(event.size)}` : ""}
            </Text>
          </Timeline.Item>
        ))}
      </Timeline>
      {judged && <Why event={judged} />}
      {judged && rights.full && !judged.user && !(judged.what === "refused" && ["virus", "attachment"].includes(judged.cause ?? "")) && <Wrong event={judged} />}
      <Text size="sm" c="dimmed">ID in the logs: {first?.id}</Text>
    </Editor>
  );
}

function Why({ event }: { event: Event }) {
  return (
    <Stack gap="xs">
      <Text fw={600}>{event.by}</Text>
      <Table.ScrollContainer minWidth={300}>
        <Table aria-label="Matching spam rules">
          <Table.Tbody>
            {(event.because ?? []).map((reason) => (
              <Table.Tr key={reason.name}><Table.Td className="number" w={60}>{points(reason.points)}</Table.Td><Table.Td>{reason.text}</Table.Td></Table.Tr>
            ))}
            <Table.Tr><Table.Td className="number" fw={700}>{points(event.points)}</Table.Td><Table.Td fw={700}>Total spam score</Table.Td></Table.Tr>
          </Table.Tbody>
        </Table>
      </Table.ScrollContainer>
    </Stack>
  );
}

/** Learns from a message what it was not taken for, and offers to let its author through. */
function Wrong({ event }: { event: Event }) {
  const queries = useQueryClient();
  const spam = event.what === "accepted" && !event.junk;
  const learn = useMutation({
    mutationFn: () => api("post", "/messages/{id}/wrong", { at: { id: event.id ?? "" }, body: { spam } }),
    onSuccess: () => queries.invalidateQueries({ queryKey: ["messages"] }),
  });
  const allow = useMutation({
    mutationFn: async ({ author, domains }: Schemas["Correction"]) => {
      for (const id of domains) {
        const lists = await api("get", "/domains/{id}/senders", { at: { id } });
        const body = { allow: [...(lists.allow ?? []), author], block: (lists.block ?? []).filter((one) => one !== author.toLowerCase()) };
        await api("put", "/domains/{id}/senders", { at: { id }, body });
      }
    },
    onSuccess: () => queries.invalidateQueries({ queryKey: ["senders"] }),
  });
  const done = learn.data;
  return (
    <Stack gap="xs">
      <ProblemAlert error={learn.error ?? allow.error} />
      {!done && <Group><Button variant="default" loading={learn.isPending} onClick={() => learn.mutate()}>Report as {spam ? "spam" : "not spam"}</Button></Group>}
      {done && <Alert color={done.problem ? "yellow" : "green"} variant="light" title={done.problem || `The spam filter has been trained with this message as ${spam ? "spam" : "not spam"}.`} />}
      {done && !spam && !done.author && <Text size="sm">The sender is not offered for the allow list, because it is not authenticated or an entry would not have changed the result.</Text>}
      {done?.author && (allow.isSuccess
        ? <Alert color="green" variant="light" title={`${done.author} has been added to the allow list. The entry applies only to authenticated mail from that address.`} />
        : <Group><Button variant="default" loading={allow.isPending} onClick={() => allow.mutate(done)}>Add {done.author} to the allow list</Button></Group>)}
    </Stack>
  );
}

function points(tenths: number | undefined): string {
  return ((tenths ?? 0) / 10).toFixed(1);
}
