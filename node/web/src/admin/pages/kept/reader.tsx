import { Button, Group, Paper, Select, Stack, Text, TextInput, Title } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Empty, Loaded } from "../../../shared/parts/feedback";
import { Listing, Pages } from "../../../shared/parts/listing";
import { WithElements } from "../../parts/with-elements";

/** As many as the server tells at once. */
const SIZE = 50;
/** Each answer is a line of the audit log: none is asked for again by itself, and none is remembered. */
const ONCE = { gcTime: 0, staleTime: Infinity };

/** The mail of a kept mailbox, as text. */
export function Reader({ id }: { id: string }) {
  const folders = useQuery({ queryKey: ["kept-folders", id], queryFn: () => api("get", "/retained-mailboxes/{id}/folders", { at: { id } }), ...ONCE });
  const [chosen, setChosen] = useState<string | null>(null);
  return (
    <Loaded query={folders}>
      {(all) => {
        const folder = chosen ?? String(all[0]?.id);
        return (
          <>
            <Select label={t("Folder")} description={t("Everything that you open here is recorded in the audit log.")} value={folder} onChange={setChosen} allowDeselect={false} searchable
              data={all.map((one) => ({ value: String(one.id), label: `${one.name} (${one.messages})` }))} />
            <Messages key={folder} id={id} folder={folder} />
          </>
        );
      }}
    </Loaded>
  );
}

function Messages({ id, folder }: { id: string; folder: string }) {
  const [search, setSearch] = useState("");
  const [words] = useDebouncedValue(search, 600);
  const [page, setPage] = useState(1);
  const [uid, setUid] = useState<number>();
  const lines = useQuery({
    queryKey: ["kept-messages", id, folder, words, page], ...ONCE,
    queryFn: () => api("get", "/retained-mailboxes/{id}/folders/{folder}", { at: { id, folder }, query: { search: words, offset: (page - 1) * SIZE } }),
  });
  if (uid) return <Letter at={{ id, folder, uid }} back={() => setUid(undefined)} />;
  return (
    <>
      <TextInput type="search" label={t("Subject, sender or recipient")} value={search} onChange={(e) => { setSearch(e.currentTarget.value); setPage(1); }} />
      <Loaded query={lines}>
        {({ items, total }) => total === 0 ? <Empty title={t("No messages")} /> : (
          <>
            <Listing label={t("Messages")} rows={items} rowKey={(line) => line.uid} onOpen={(line) => setUid(line.uid)}
              columns={[
                { title: t("Subject"), cell: (line) => <bdi>{line.subject || t("(no subject)")}</bdi> },
                { title: t("From"), cell: (line) => <bdi>{line.from}</bdi> },
                { title: t("Received"), cell: (line) => when(line.received) },
              ]} />
            <Pages total={total} size={SIZE} page={page} onPage={setPage} />
          </>
        )}
      </Loaded>
    </>
  );
}

function Letter({ at, back }: { at: { id: string; folder: string; uid: number }; back: () => void }) {
  const letter = useQuery({ queryKey: ["kept-message", at], queryFn: () => api("get", "/retained-mailboxes/{id}/folders/{folder}/{uid}", { at }), ...ONCE });
  return (
    <Stack>
      <Group>
        <Button variant="default" onClick={back} autoFocus>{t("Back to the list")}</Button>
        <Button component="a" variant="default" download href={`/api/v1/retained-mailboxes/${at.id}/folders/${at.folder}/${at.uid}/file`}>{t("Download message")}</Button>
      </Group>
      <Loaded query={letter}>
        {({ subject, from, to, received, attachments, text }) => (
          <Paper withBorder p="md" className="wrap">
            <Title order={3} size="h5"><bdi>{subject || t("(no subject)")}</bdi></Title>
            <Text size="sm" c="dimmed"><WithElements text={t("From {from} to {to}, {time}")} elements={{ from: <bdi>{from}</bdi>, to: <bdi>{to}</bdi>, time: when(received) }} /></Text>
            {attachments.length > 0 && <Text size="sm" c="dimmed">{t("Attachments (included in the download):")} <bdi>{attachments.join(", ")}</bdi></Text>}
            <Text mt="md" dir="auto" style={{ whiteSpace: "pre-wrap" }}>{text}</Text>
          </Paper>
        )}
      </Loaded>
    </Stack>
  );
}
