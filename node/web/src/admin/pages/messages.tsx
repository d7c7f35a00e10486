import { Alert, Badge, Button, Checkbox, Group, Select, Stack, Table, Text, TextInput, Timeline } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";

import { Base } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { bytes, when } from "../../shared/format";
import { plural, said, t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { Empty, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import type { Choice } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";
import { Sortable } from "../parts/sortable";
import { midnight } from "./archive/parts";
import { RemovalDialog } from "./message-removals/dialog";
import { RemovalOf } from "./message-removals/status";

type Event = Schemas["MessageEvent"];

const COLORS: Record<string, string> = {
  accepted: "green", delivered: "green", sent: "green", refused: "red", failed: "red", deferred: "yellow", postponed: "yellow",
  sorted: "blue", discarded: "gray", corrected: "blue", held: "yellow", released: "green",
};

/** The display names of the event types. Some API values are not the usual term. */
const EVENT_LABELS: Record<string, string> = {
  accepted: t("accepted|message"), delivered: t("delivered"), sent: t("sent|message"), refused: t("rejected"), failed: t("failed|delivery"), deferred: t("deferred"),
  postponed: t("temporarily rejected"), sorted: t("filed by rule"), discarded: t("discarded"), corrected: t("reclassified"),
  held: t("held in quarantine"), released: t("released|quarantine"),
};
const eventLabel = (what?: string) => EVENT_LABELS[what ?? ""] ?? what ?? "";

const LIMIT = 100;

export function MessagesPage() {
  const [typed, setTyped] = useState("");
  const [search, setSearch] = useState("");
  const [what, setWhat] = useState<string | null>(null);
  const [junk, setJunk] = useState(false);
  const [first, setFirst] = useState("");
  const [last, setLast] = useState("");
  const [since, before] = [midnight(first), midnight(last, 1)];
  const isReversed = since !== undefined && before !== undefined && before <= since;
  const messages = useQuery({
    queryKey: ["messages", search, what, junk, since, before],
    queryFn: () => api("get", "/messages", { query: { text: search, what: what ?? undefined, junk, since, before, limit: LIMIT } }),
    enabled: !isReversed,
  });
  const [opened, setOpened] = useState<Event[] | null>(null);
  const [removing, setRemoving] = useState<string[] | null>(null);
  const remove = (ids: string[]): void => {
    setOpened(null);
    setRemoving(ids);
  };
  const find = (event: FormEvent) => {
    event.preventDefault();
    if (typed.trim() === search && !isReversed) void messages.refetch();
    setSearch(typed.trim());
  };
  return (
    <Page title={t("Message tracking")} about={t("Trace any message from the last 30 days across all nodes, including rejected messages.")}>
      <form onSubmit={find}>
        <Stack gap="sm">
          <Group align="flex-end">
            <TextInput type="search" label={t("Sender, recipient or subject")} description={t("Enter any part, or a whole client IP address or ID from the logs.")} value={typed} flex="1 1 12rem" maw={520}
              onChange={(e) => setTyped(e.currentTarget.value)} autoCapitalize="none" spellCheck={false} />
            <Button type="submit" loading={messages.isFetching}>{t("Search")}</Button>
          </Group>
          <Group align="flex-start">
            <TextInput type="date" label={t("Start date")} value={first} onChange={(e) => setFirst(e.currentTarget.value)} w={160} />
            <TextInput type="date" label={t("End date")} value={last} onChange={(e) => setLast(e.currentTarget.value)} w={160} error={isReversed && t("The end date is before the start date.")} />
            <Select label={t("Event|tracking")} placeholder={t("any|event")} clearable data={Object.keys(COLORS).map((value) => ({ value, label: eventLabel(value) }))} value={what} onChange={setWhat} w={184} />
            <Checkbox label={t("Spam only")} checked={junk} onChange={(e) => setJunk(e.currentTarget.checked)} mt={33} />
          </Group>
        </Stack>
      </form>
      {!isReversed && <Loaded query={messages}>{(found) => <Results found={found} onOpen={setOpened} onRemove={remove} />}</Loaded>}
      {opened && <MessageDialog events={opened} isHeld={messages.data?.statuses?.[idOf(opened)] === "held"} close={() => setOpened(null)} onRemove={remove} />}
      {removing && <RemovalDialog messages={removing} close={() => setRemoving(null)} />}
    </Page>
  );
}

function Results({ found: { items, statuses = {}, silent, partial = [] }, onOpen, onRemove }: { found: Schemas["MessageList"]; onOpen: (events: Event[]) => void; onRemove: (ids: string[]) => void }) {
  const groups = together(items);
  const [chosen, setChosen] = useState<string[]>([]);
  const removable = groups.filter((group) => chosen.includes(idOf(group)) && wasAccepted(group)).map(idOf);
  const rights = useRights();
  const choice: Choice<Event[]> = {
    name: subjectOf,
    isChosen: (group) => chosen.includes(idOf(group)),
    choose: (rows, on) => setChosen([...chosen.filter((id) => !rows.some((row) => idOf(row) === id)), ...(on ? rows.map(idOf) : [])]),
  };
  return (
    <Stack>
      {silent.length + partial.length > 0 && (
        <Alert color="yellow" variant="light" title={t("The results may be incomplete")}>
          {silent.length > 0 && <div>{t("These nodes did not respond: {nodes}.", { nodes: silent.join(", ") })}</div>}
          {partial.length > 0 && <div>{t("These nodes answered only in part: {nodes}. Some of their events may be missing.", { nodes: partial.join(", ") })}</div>}
        </Alert>
      )}
      {removable.length > 0 && (
        <Group><Button variant="default" onClick={() => onRemove(removable)}>{plural(removable.length, "Remove {n} message from all mailboxes…", "Remove {n} messages from all mailboxes…")}</Button></Group>
      )}
      {groups.length === 0 ? (
        silent.length === 0 && <Empty title={t("No messages found")}>{t("No tracked message matches this search. Try a shorter text, other dates or fewer filters. Mail that was rejected before its content was sent has no subject, so search for its sender.")}</Empty>
      ) : (
        <Sortable label={t("Messages")} rows={groups} rowKey={(group) => group[0]?.id ?? ""} onOpen={onOpen} choice={rights.full ? choice : undefined}
          columns={[
            { title: t("Subject"), cell: subjectOf, by: true },
            { title: t("From"), cell: (group) => group[0]?.from || group[0]?.host || t("delivery report"), by: true },
            { title: t("To"), cell: (group) => people(group), by: true },
            { title: t("Time"), cell: (group) => when(group[0]?.at ?? 0), by: (group) => group[0]?.at },
            { title: t("Status"), cell: (group) => <Outcome status={statuses[idOf(group)]} /> },
          ]} />
      )}
      {groups.length >= LIMIT && <Text size="sm" c="dimmed">{t("Only the newest {limit} messages are shown. Narrow the search or set an end date to see older ones.", { limit: LIMIT })}</Text>}
    </Stack>
  );
}

const subjectOf = (events: Event[]) => events.find((one) => one.subject)?.subject || t("(no subject)");
const idOf = (events: Event[]): string => events[0]?.id ?? "";
const wasAccepted = (events: Event[]): boolean => events.some((one) => !["refused", "postponed"].includes(one.what ?? ""));

function details(event: Event): string {
  const from = [event.from || t("<> (delivery report, journal report or copy)"), event.host, event.user && t("authenticated as {user}", { user: event.user })].filter(Boolean).join(", ");
  const text = t("{time} on {node}; from {from} to {to}", { time: when(event.at ?? 0), node: event.node ?? "", from, to: (event.to ?? []).join(", ") });
  return event.size ? `${text}; ${bytes(event.size)}` : text;
}

function together(events: Event[]): Event[][] {
  const groups = new Map<string, Event[]>();
  for (const event of events) groups.set(event.id ?? "", [...(groups.get(event.id ?? "") ?? []), event]);
  return [...groups.values()];
}

function people(group: Event[]): string {
  const [first, ...others] = group[0]?.to ?? [];
  return others.length > 0 ? t("{addresses} and {n} more", { addresses: first ?? "", n: others.length }) : (first ?? "—");
}

const STATUSES: Record<string, { label: string; color: string }> = {
  junk: { label: t("in Junk"), color: "yellow" },
  partly_delivered: { label: t("partly delivered"), color: "orange" },
};

function Outcome({ status }: { status?: string }) {
  if (!status) return null;
  const { label, color } = STATUSES[status] ?? { label: eventLabel(status), color: COLORS[status] };
  return <Badge variant="light" color={color}>{label}</Badge>;
}

function MessageDialog({ events, isHeld, close, onRemove }: { events: Event[]; isHeld: boolean; close: () => void; onRemove: (ids: string[]) => void }) {
  const first = events[0];
  const judged = events.filter((event) => event.by).pop();
  const rights = useRights();
  return (
    <Editor title={subjectOf(events)} opened onClose={close} keep>
      <RemovalOf messageId={idOf(events)} />
      {rights.full && wasAccepted(events) && <Group><Button variant="default" onClick={() => onRemove([idOf(events)])}>{t("Show copies or remove from all mailboxes…")}</Button></Group>}
      <Timeline active={events.length} bulletSize={14}>
        {events.map((event, at) => (
          <Timeline.Item key={at} title={event.junk ? t("{event} (Junk folder)", { event: eventLabel(event.what) }) : eventLabel(event.what)} color={COLORS[event.what ?? ""]}>
            <Text size="sm" className="wrap">{said(event.text ?? "")}</Text>
            <Text size="sm" c="dimmed" className="wrap">{details(event)}</Text>
            {event.groups && event.groups.length > 0 && <Text size="sm" c="dimmed" className="wrap">{t("Through {addresses}", { addresses: event.groups.join(", ") })}</Text>}
            {event.mailboxes && event.mailboxes.length > 0 && <Text size="sm" c="dimmed" className="wrap">{t("Expanded to the mailboxes {addresses}", { addresses: event.mailboxes.join(", ") })}</Text>}
          </Timeline.Item>
        ))}
      </Timeline>
      {judged && <Why event={judged} />}
      {isHeld && <Text size="sm">{t("This message is in the quarantine. Release or delete it under Mail flow › Quarantine.")}</Text>}
      {judged && !isHeld && rights.full && !judged.user && !(judged.what === "refused" && ["virus", "attachment"].includes(judged.cause ?? "")) && <Wrong event={judged} />}
      <Text size="sm" c="dimmed">{t("ID in the logs: {id}", { id: first?.id ?? "" })}</Text>
    </Editor>
  );
}

function Why({ event }: { event: Event }) {
  return (
    <Stack gap="xs">
      <Text fw={600}>{said(event.by ?? "")}</Text>
      <Table.ScrollContainer minWidth={300}>
        <Table aria-label={t("Matching spam rules")}>
          <Table.Tbody>
            {(event.because ?? []).map((reason) => (
              <Table.Tr key={reason.name}><Table.Td className="number" w={60}>{points(reason.points)}</Table.Td><Table.Td>{said(reason.text ?? "")}</Table.Td></Table.Tr>
            ))}
            <Table.Tr><Table.Td className="number" fw={700}>{points(event.points)}</Table.Td><Table.Td fw={700}>{t("Total spam score")}</Table.Td></Table.Tr>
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
    mutationFn: () => api("post", "/messages/{id}/misclassified", { at: { id: event.id ?? "" }, body: { spam } }),
    onSuccess: () => queries.invalidateQueries({ queryKey: ["messages"] }),
  });
  const allow = useMutation({
    mutationFn: async ({ author, domains }: Schemas["MisclassificationResult"]) => {
      for (const id of domains) {
        const lists = await api("get", "/domains/{id}/senders", { at: { id } });
        const body = { allow: [...(lists.allow ?? []), author], block: (lists.block ?? []).filter((one) => one !== author.toLowerCase()) };
        await api("put", "/domains/{id}/senders", { at: { id }, body, base: new Base(lists) });
      }
    },
    onSuccess: () => queries.invalidateQueries({ queryKey: ["senders"] }),
  });
  const done = learn.data;
  return (
    <Stack gap="xs">
      <ProblemAlert error={learn.error ?? allow.error} />
      {!done && <Group><Button variant="default" loading={learn.isPending} onClick={() => learn.mutate()}>{spam ? t("Report as spam") : t("Report as not spam")}</Button></Group>}
      {done && <Alert color={done.problem ? "yellow" : "green"} variant="light" title={said(done.problem) || (spam ? t("The spam filter has been trained with this message as spam.") : t("The spam filter has been trained with this message as not spam."))} />}
      {done && !spam && !done.author && <Text size="sm">{t("The sender is not offered for the allow list, because it is not authenticated or an entry would not have changed the result.")}</Text>}
      {done?.author && (allow.isSuccess
        ? <Alert color="green" variant="light" title={t("{address} has been added to the allow list. The entry applies only to authenticated mail from that address.", { address: done.author })} />
        : <Group><Button variant="default" loading={allow.isPending} onClick={() => allow.mutate(done)}>{t("Add {address} to the allow list", { address: done.author })}</Button></Group>)}
    </Stack>
  );
}

function points(tenths: number | undefined): string {
  return ((tenths ?? 0) / 10).toFixed(1);
}
