// The list and the preview of held mail, for the admin console and for webmail.

import { Alert, Button, Checkbox, Group, Paper, Stack, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { api, Problem, type Schemas } from "../api/client";
import { when } from "../format";
import { t } from "../language";
import { Editor } from "./editor";
import { Empty, Loaded, ProblemAlert } from "./feedback";
import { type Choice, type Column, Listing } from "./listing";
import { ReleasedNotice } from "./released-notice";
import { RemoveButton } from "./remove";

type Held = Schemas["HeldMessageView"];
type Preview = Schemas["HeldMessagePreview"];

/** An administrator acts on all mailboxes. `maySkipScan` requires full rights. */
interface Scope {
  isAdmin?: boolean;
  maySkipScan?: boolean;
}

export const subjectOf = (held: Held) => held.subject || t("(no subject)");

function reasonOf({ reason, detail }: Held): string {
  return {
    spam: t("Spam score {detail}", { detail }),
    dmarc: t("DMARC policy of {detail}", { detail }),
    spf: t("SPF record of {detail}", { detail }),
    rule: t("Mail rule {detail}", { detail }),
    attachment: t("Attachment {detail}", { detail }),
    virus: t("Virus {detail}", { detail }),
    moderation: t("Moderation of {detail}", { detail }),
    unscanned: t("Waiting for a virus scan"),
  }[reason];
}

const columns = (): Column<Held>[] => [
  { title: t("Subject"), cell: (held) => <bdi>{subjectOf(held)}</bdi> },
  { title: t("From"), cell: (held) => <bdi>{held.sender}</bdi> },
  { title: t("To"), cell: (held) => held.recipient },
  { title: t("Held because of"), cell: (held) => <bdi>{reasonOf(held)}</bdi> },
  { title: t("Date"), cell: (held) => when(held.received) },
];

/** Adds selection boxes to the list. `actions` receives the messages that the list shows. */
export interface HeldSelection {
  choice: Choice<Held>;
  actions: (shown: Held[]) => ReactNode;
}

export function HeldMessages({ selection, ...scope }: Scope & { selection?: HeldSelection }) {
  const [typed, setTyped] = useState("");
  const [search] = useDebouncedValue(typed.trim(), 300);
  const [opened, setOpened] = useState<Held | null>(null);
  const [released, setReleased] = useState<Held | null>(null);
  const list = useQuery({
    queryKey: ["quarantine", scope.isAdmin, search],
    queryFn: () => (scope.isAdmin ? api("get", "/quarantine", { query: { search } }) : api("get", "/session/quarantine", { query: { search } })),
    placeholderData: keepPreviousData,
  });
  return (
    <>
      <TextInput type="search" label={t("Sender, recipient, subject or reason")} maw={420} value={typed} onChange={(e) => setTyped(e.currentTarget.value)} />
      {released && <ReleasedNotice subject={subjectOf(released)} sender={released.sender} isOwn={!scope.isAdmin} />}
      <Loaded query={list}>
        {({ items, total, incomplete }) => (
          <>
            {incomplete && <Alert color="yellow" variant="light">{t("Part of the quarantine cannot be read at the moment.")}</Alert>}
            {selection?.actions(items)}
            {items.length > 0 && <Listing label={t("Quarantine")} columns={columns()} rows={items} rowKey={(held) => held.id} onOpen={(held) => { setReleased(null); setOpened(held); }} choice={selection?.choice} />}
            {items.length === 0 && !incomplete && <Empty title={search ? t("No held message matches the search") : t("The quarantine is empty")} />}
            {total > items.length && <Text size="sm" c="dimmed">{t("The newest {shown} of {total} messages are shown. Search to find the others.", { shown: items.length, total })}</Text>}
          </>
        )}
      </Loaded>
      {opened && <HeldDialog {...scope} held={opened} close={() => setOpened(null)} onReleased={() => setReleased(opened)} />}
    </>
  );
}

/** Shows a held message as text. React escapes it, so it has no links and loads nothing. */
export function HeldContent({ held, preview }: { held: Held; preview?: Preview }) {
  return (
    <Stack gap="xs">
      {columns().slice(1).map(({ title, cell }) => <Text key={title} size="sm" className="wrap"><b>{title}:</b> {cell(held)}</Text>)}
      {held.reason !== "unscanned" && <Text size="sm">{t("The message is kept until {time}.", { time: when(held.expires) })}</Text>}
      {preview && preview.attachments.length > 0 && <Text size="sm" className="wrap"><b>{t("Attachments")}:</b> <bdi>{preview.attachments.join(", ")}</bdi></Text>}
      {preview?.text && <Paper withBorder p="sm"><Text size="sm" dir="auto" className="wrap" style={{ whiteSpace: "pre-wrap" }}>{preview.text}</Text></Paper>}
    </Stack>
  );
}

function HeldDialog({ held, close, onReleased, isAdmin, maySkipScan }: Scope & { held: Held; close: () => void; onReleased: () => void }) {
  const queries = useQueryClient();
  const at = { id: held.id };
  const mayAct = Boolean(isAdmin) || held.self_service;
  const [skipsScan, setSkipsScan] = useState(false);
  // Each preview by an administrator is written to the audit log, so it is fetched once per dialog.
  const preview = useQuery({
    queryKey: ["held-message", held.id],
    queryFn: () => (isAdmin ? api("get", "/quarantine/{id}", { at }) : api("get", "/session/quarantine/{id}", { at })),
    enabled: mayAct, staleTime: "static", gcTime: 0,
  });
  const release = useMutation({
    mutationFn: () => (isAdmin
      ? api("post", "/quarantine/{id}/release", { at, body: { skip_virus_scan: skipsScan } })
      : api("post", "/session/quarantine/{id}/release", { at })),
    onSuccess: async () => {
      onReleased();
      close();
      await queries.invalidateQueries({ queryKey: ["quarantine"] });
    },
  });
  const isInfected = release.error instanceof Problem && release.error.code === "infected";
  const remove = () => (isAdmin ? api("delete", "/quarantine/{id}", { at }) : api("delete", "/session/quarantine/{id}", { at }));
  const actions = (
    <>
      <Button loading={release.isPending} onClick={() => release.mutate()}>{t("Release|quarantine")}</Button>
      <RemoveButton label={t("Delete")} title={t("Delete the held message?")} what="" remove={remove} onRemoved={close} consequence={t("This cannot be undone.")} />
    </>
  );
  return (
    <Editor title={subjectOf(held)} opened onClose={close} extra={mayAct && actions}>
      <HeldContent held={held} preview={preview.data} />
      {!mayAct && <Alert variant="light">{t("If you need this message, ask your administrator to release it.")}</Alert>}
      <ProblemAlert error={release.error ?? preview.error} />
      {maySkipScan && (isInfected || skipsScan) && (
        <Group><Checkbox label={t("This is a false positive: release without a virus scan")} checked={skipsScan} onChange={(e) => setSkipsScan(e.currentTarget.checked)} /></Group>
      )}
    </Editor>
  );
}
