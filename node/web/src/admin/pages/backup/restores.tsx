// Restores: the preview of one, its progress and its report, and the list of all.

import { Alert, Button, Group, List, Progress, Stack, Text, Title } from "@mantine/core";
import { keepPreviousData, useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { locale, plural, t } from "../../../shared/language";
import { ConfirmButton } from "../../../shared/parts/confirm-button";
import { Editor } from "../../../shared/parts/editor";
import { Loaded } from "../../../shared/parts/feedback";
import { Listing, Pages } from "../../../shared/parts/listing";
import { WAYS } from "./order";

type Restore = Schemas["RestoreView"];
type Report = Schemas["RestoreReport"];
type Line = Schemas["RestorePreviewFolder"];

const STATES: Record<Restore["state"], string> = {
  previewing: t("Preparing the preview"),
  ready: t("Ready to restore (nothing has changed yet)"),
  running: t("Restore in progress"),
  done: t("Restore completed"),
  incomplete: t("Restore incomplete"),
  failed: t("Restore failed"),
  cancelled: t("Restore cancelled"),
};
const DEEDS: Record<Schemas["RestoreAction"], string> = { add: t("Restore"), change: t("Revert"), remove: t("Move to recoverable items") };
const SIZE = 20;

const isOpen = (restore?: Restore) => restore?.state === "previewing" || restore?.state === "running";

export function Restores({ onOpen }: { onOpen: (id: string) => void }) {
  const [page, setPage] = useState(1);
  const all = useQuery({ queryKey: ["restores"], queryFn: () => api("get", "/restores"), refetchInterval: 5000 });
  if (all.isPending || all.data?.items.length === 0) return null;
  return (
    <Stack gap="sm">
      <Title order={2} size="h4">{t("Restores in the last 30 days")}</Title>
      <Loaded query={all}>
        {({ items }) => (
          <>
            <Listing label={t("Restores")} rows={items.slice((page - 1) * 10, page * 10)} rowKey={(one) => one.id} onOpen={(one) => onOpen(one.id)}
              columns={[
                { title: t("Scope"), cell: (one) => one.what },
                { title: t("Requested"), cell: (one) => when(one.asked) },
                { title: t("Status"), cell: (one) => STATES[one.state] },
              ]} />
            {items.length > 10 && <Pages total={items.length} size={10} page={page} onPage={setPage} />}
          </>
        )}
      </Loaded>
    </Stack>
  );
}

export function RestoreDialog({ id, close }: { id: string; close: () => void }) {
  const queries = useQueryClient();
  const found = useQuery({
    queryKey: ["restores", id],
    queryFn: () => api("get", "/restores/{id}", { at: { id } }),
    refetchInterval: ({ state }) => isOpen(state.data) && 500,
  });
  const act = useMutation({
    mutationFn: (what: "start" | "cancel") => api("post", `/restores/{id}/${what}`, { at: { id } }),
    onSuccess: () => queries.invalidateQueries({ queryKey: ["restores"] }),
  });
  const restore = found.data;
  const counts = restore?.preview?.counts;
  const hasWork = counts !== undefined && counts.added + counts.changed + counts.removed + counts.folders > 0;
  const mayStart = restore?.state === "ready" && hasWork;
  return (
    <Editor title={restore?.state === "ready" || restore?.state === "previewing" ? t("Preview") : t("Restore|noun")} opened keep onClose={close} error={act.error}
      save={t("Restore now")} busy={act.isPending} onSave={mayStart ? () => act.mutate("start") : undefined}
      extra={isOpen(restore) && <ConfirmButton color="red" variant="light" label={t("Stop restore")} onConfirm={() => act.mutate("cancel")} />}>
      <Loaded query={found}>
        {(restore) => {
          const report = restore.report ?? (restore.state === "running" ? undefined : restore.preview);
          return (
            <>
              <Text className="wrap">{sentence(t("{what} as of {time}", { what: restore.what, time: when(restore.at) }))} {t("Mode: {mode}.", { mode: WAYS[restore.order.way ?? "beside"].label })}</Text>
              <Text fw={600} role="status">{restore.state === "ready" && !hasWork ? t("There is nothing to restore") : STATES[restore.state]}</Text>
              {isOpen(restore) && <Progress aria-label={t("Progress")} animated value={share(restore)} />}
              {report && <Outcome report={report} isPreview={!restore.report} />}
              {restore.state === "ready" && restore.preview && hasWork && <Lines id={id} preview={restore.preview} />}
              {restore.state === "running" && <Text size="sm" c="dimmed">{t("The restore continues if you close this dialog or if a node fails.")}</Text>}
            </>
          );
        }}
      </Loaded>
    </Editor>
  );
}

/** How far it is, in percent. */
function share({ state, preview, report }: Restore): number {
  if (state === "previewing") return (100 * (preview?.done ?? 0)) / Math.max(preview?.mailboxes ?? 1, 1);
  const work = (of?: Report | null) => (of ? of.counts.added + of.counts.changed + of.counts.removed + of.counts.lost : 0);
  return Math.min(100, (100 * work(report)) / Math.max(work(preview), 1));
}

function Outcome({ report, isPreview }: { report: Report; isPreview: boolean }) {
  const { added, changed, removed, same } = report.counts;
  const counts = { items: plural(added, "{n} item", "{n} items"), size: bytes(report.counts.bytes), changed, removed, same };
  return (
    <>
      <Text>
        {isPreview
          ? t("{items} to restore ({size}), {changed} to revert, {removed} to move to recoverable items, {same} unchanged.", counts)
          : t("{items} restored ({size}), {changed} reverted, {removed} moved to recoverable items, {same} unchanged.", counts)}
      </Text>
      {!!report.notes?.length && <List size="sm">{report.notes.map((note) => <List.Item key={note} className="wrap">{note}</List.Item>)}</List>}
      {report.error && <Alert color="red" variant="light" title={sentence(report.error)} />}
      {report.waiting && <Alert color="yellow" variant="light" title={t("The restore is waiting and will be retried automatically")}>{sentence(report.waiting)}</Alert>}
      {report.problems.length > 0 && (
        <Alert color="yellow" variant="light" title={isPreview ? t("These items cannot be restored") : t("These items were not restored")}>
          <List size="sm">
            {report.problems.map((problem) => <List.Item key={problem} className="wrap">{problem}</List.Item>)}
            {report.more_problems > 0 && <List.Item>{t("And {count} more. See System › Log.", { count: report.more_problems })}</List.Item>}
          </List>
        </Alert>
      )}
    </>
  );
}

function Lines({ id, preview }: { id: string; preview: Report }) {
  const [line, setLine] = useState<Line>();
  if (line) return <Changes id={id} line={line} back={() => setLine(undefined)} />;
  return (
    <>
      <Listing label={t("Affected folders")} rows={preview.lines} rowKey={(one) => `${one.mailbox} ${one.path}`} onOpen={setLine}
        columns={[
          { title: t("Folder"), cell: (one) => (preview.mailboxes > 1 ? `${one.address} › ${one.name}` : one.name) },
          { title: t("To restore"), cell: (one) => one.counts.added.toLocaleString(locale) },
          { title: t("To revert"), cell: (one) => one.counts.changed.toLocaleString(locale) },
          { title: t("To recoverable items"), cell: (one) => one.counts.removed.toLocaleString(locale) },
        ]} />
      <Text size="sm" c="dimmed">
        {preview.more_lines > 0 && `${t("Not all affected folders are listed. Preview a single mailbox to see its folders.")} `}
        {t("Open a folder to see each item. Items that arrive or change after this preview are not affected.")}
      </Text>
    </>
  );
}

function Changes({ id, line, back }: { id: string; line: Line; back: () => void }) {
  const [page, setPage] = useState(1);
  const query = { mailbox: line.mailbox, path: line.path, offset: (page - 1) * SIZE, limit: SIZE };
  const found = useQuery({
    queryKey: ["restore-changes", id, query],
    queryFn: () => api("get", "/restores/{id}/changes", { at: { id }, query }),
    placeholderData: keepPreviousData, refetchOnWindowFocus: false,
  });
  return (
    <>
      <Group><Button variant="default" autoFocus onClick={back}>{t("All folders")}</Button><Text fw={600} className="wrap">{line.name}</Text></Group>
      <Loaded query={found}>
        {({ items, total }) => (
          <>
            <Listing label={t("Affected items")} rows={items} rowKey={(one) => `${one.deed} ${one.item.number}`}
              columns={[
                { title: t("Subject"), cell: (one) => one.item.subject || t("(no subject)") },
                { title: t("From"), cell: (one) => one.item.from },
                { title: t("Action|column"), cell: (one) => DEEDS[one.deed] },
              ]} />
            <Pages total={total} size={SIZE} page={page} onPage={setPage} />
          </>
        )}
      </Loaded>
    </>
  );
}
