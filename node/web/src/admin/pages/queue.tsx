import { Alert, Button, Group, List, Stack, Text, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";

import { api } from "../../shared/api/client";
import { bytes, when } from "../../shared/format";
import { locale, plural, said, t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { Empty, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Pages } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { RemoveButton } from "../../shared/parts/remove";
import { useRights } from "../../shared/session";
import { type Batch, BatchDialog } from "../parts/queue-batch";
import { ScheduledMessages } from "../parts/queue-scheduled";
import { type QueuedMessage as Entry, useQueueSearch } from "../parts/queue-search";
import { QueueSending } from "../parts/queue-sending";
import { type Order, type SortColumn, Sorted } from "../parts/sortable";

const PAGE_SIZE = 50;
const COLLATOR = new Intl.Collator(locale, { numeric: true });

const subjectOf = (entry: Entry) => (entry.subject === "" ? t("(no subject)") : entry.subject ?? t("(message cannot be read)"));
const lastError = (entry: Entry) => entry.recipients.map((one) => one.last_error).filter(Boolean).pop() ?? "";
const waitReason = (entry: Entry) => entry.recipients.find((one) => one.waiting)?.waiting;
const nextAttempt = (entry: Entry) => (entry.recipients.every((one) => one.waiting) ? said(waitReason(entry) ?? "") : when(entry.due));

const COLUMNS: SortColumn<Entry, (entry: Entry) => string | number>[] = [
  { title: t("Subject"), cell: subjectOf, by: subjectOf },
  { title: t("From"), cell: (entry) => entry.sender || t("delivery report"), by: (entry) => entry.sender },
  { title: t("To"), cell: summary, by: summary },
  { title: t("Last error"), cell: (entry) => <Text size="sm" lineClamp={6}>{lastError(entry) || "—"}</Text>, by: lastError },
  { title: t("Accepted"), cell: (entry) => when(entry.accepted), by: (entry) => entry.accepted },
  { title: t("Next attempt"), cell: nextAttempt, by: (entry) => entry.due },
];

export function QueuePage() {
  const queries = useQueryClient();
  const rights = useRights();
  const [typed, setTyped] = useState("");
  const [text, setText] = useState("");
  const { query, messages, scanned, incomplete } = useQueueSearch(text);
  const retry = useMutation({ mutationFn: () => api("post", "/queue/retry"), onSuccess: () => queries.invalidateQueries() });
  const [opened, setOpened] = useState<Entry | null>(null);
  const [batch, setBatch] = useState<Batch | null>(null);
  const [batches, setBatches] = useState(0);
  const search = (event: FormEvent) => {
    event.preventDefault();
    if (typed.trim() === text) void query.refetch();
    setText(typed.trim());
  };
  const closeBatch = (wasStarted: boolean) => {
    setBatch(null);
    if (!wasStarted) return;
    setBatches(batches + 1);
    void queries.resetQueries({ queryKey: ["queue", "search"] });
  };
  const isComplete = !query.hasNextPage;
  return (
    <Page title={t("Queue")} about={t("These messages have been accepted but not yet delivered to all recipients. Delivery is retried automatically.")}
      actions={rights.full && !text && messages.length > 0 && (
        <Button variant="default" loading={retry.isPending} onClick={() => retry.mutate()}>{t("Retry all now")}</Button>
      )}>
      <QueueSending canChange={rights.full} hasWaiting={messages.some(waitReason)} />
      <form onSubmit={search}>
        <Group align="flex-end">
          <TextInput type="search" label={t("Sender, recipient, subject or error")} value={typed} flex="1 1 12rem" maw={420}
            onChange={(e) => setTyped(e.currentTarget.value)} autoCapitalize="none" spellCheck={false} />
          <Button type="submit">{t("Search")}</Button>
        </Group>
      </form>
      <ProblemAlert error={retry.error} />
      <Loaded query={query}>
        {() => (
          <>
            {incomplete && <Alert color="yellow" variant="light" title={t("The results may be incomplete")}>{t("Part of the queue cannot be read. Check the stores under System › Cluster.")}</Alert>}
            {!isComplete && !query.isError && <Text size="sm" role="status">{t("Reading the queue. Messages examined so far: {scanned}", { scanned })}</Text>}
            {messages.length > 0 && <Entries key={`${batches} ${text}`} entries={messages} isComplete={isComplete} onOpen={setOpened} onBatch={rights.full ? setBatch : undefined} />}
            {messages.length === 0 && isComplete && !incomplete && (text
              ? <Empty title={t("No queued message matches the search")} />
              : <Empty title={t("The queue is empty")}>{t("No messages are waiting for delivery.")}</Empty>)}
          </>
        )}
      </Loaded>
      <ScheduledMessages text={text} canCancel={rights.full} />
      {opened && <EntryDialog entry={opened} close={() => setOpened(null)} full={rights.full} />}
      {batch && <BatchDialog batch={batch} close={closeBatch} />}
    </Page>
  );
}

function sorted(entries: Entry[], order?: Order): Entry[] {
  const by = COLUMNS.find((column) => column.title === order?.title)?.by;
  if (!by) return entries;
  return [...entries].sort((one, other) => COLLATOR.compare(String(by(one)), String(by(other))) * (order?.descending ? -1 : 1));
}

/** The matches in pages. The selection can span pages. */
function Entries({ entries, isComplete, onOpen, onBatch }: { entries: Entry[]; isComplete: boolean; onOpen: (entry: Entry) => void; onBatch?: (batch: Batch) => void }) {
  const [order, setOrder] = useState<Order>();
  const [wantedPage, setPage] = useState(1);
  const [selected, setSelected] = useState(new Set<number>());
  const page = Math.min(wantedPage, Math.ceil(entries.length / PAGE_SIZE));
  const ids = entries.map((entry) => entry.id).filter((id) => selected.has(id));
  const choose = (rows: Entry[], on: boolean) => {
    const next = new Set(selected);
    for (const { id } of rows) next[on ? "add" : "delete"](id);
    setSelected(next);
  };
  return (
    <>
      {onBatch && (
        <Group gap="xs">
          <Button variant="default" disabled={ids.length === 0} onClick={() => onBatch({ action: "retry", ids })}>{t("Retry selected")}</Button>
          <Button variant="light" color="red" disabled={ids.length === 0} onClick={() => onBatch({ action: "delete", ids })}>{t("Delete selected")}</Button>
          {ids.length < entries.length
            ? <Button variant="subtle" disabled={!isComplete} onClick={() => choose(entries, true)}>{plural(entries.length, "Select {n} message", "Select all {n} messages")}</Button>
            : <Button variant="subtle" onClick={() => choose(entries, false)}>{t("Clear selection")}</Button>}
          <Text size="sm" role="status">{ids.length > 0 && plural(ids.length, "{n} selected", "{n} selected")}</Text>
        </Group>
      )}
      <Sorted label={t("Queue")} rows={sorted(entries, order).slice((page - 1) * PAGE_SIZE, page * PAGE_SIZE)} rowKey={(entry) => entry.id} onOpen={onOpen}
        columns={COLUMNS} order={order} onOrder={setOrder} choice={onBatch && { name: subjectOf, isChosen: (entry) => selected.has(entry.id), choose }} />
      <Pages total={entries.length} size={PAGE_SIZE} page={page} onPage={setPage} />
    </>
  );
}

function summary(entry: Entry): string {
  const [first, ...others] = entry.recipients;
  if (!first) return "—";
  return others.length > 0 ? t("{addresses} and {n} more", { addresses: first.address, n: others.length }) : first.address;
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
    <Editor title={t("Message {id}", { id: String(entry.id) })} opened onClose={close}
      extra={full && (
        <RemoveButton label={t("Delete message")} what={t("{id} from the queue", { id: String(entry.id) })} onRemoved={close} remove={() => api("delete", "/queue/{id}", { at: { id: entry.id } })}
          consequence={t("The message will not be delivered, and its sender will not receive a bounce.")} />
      )}>
      <Stack>
        <Text fw={600} className="wrap">{subjectOf(entry)}</Text>
        <Text className="wrap">{t("From {sender}, accepted {time}, {size}", { sender: entry.sender || t("this node|sender"), time: when(entry.accepted), size: bytes(entry.size) })}</Text>
        <List>
          {entry.recipients.map((recipient) => (
            <List.Item key={recipient.address} className="wrap">
              {recipient.address} <Text span size="sm" c="dimmed">{plural(recipient.attempts, "{n} attempt", "{n} attempts")}</Text>
              {recipient.waiting && <Text size="sm">{said(recipient.waiting)}</Text>}
              {recipient.last_error && <Text size="sm" c="red" className="wrap">{recipient.last_error}</Text>}
            </List.Item>
          ))}
        </List>
        <ProblemAlert error={retry.error} />
        {full && <Group><Button variant="default" loading={retry.isPending} onClick={() => retry.mutate()}>{t("Retry now")}</Button></Group>}
      </Stack>
    </Editor>
  );
}
