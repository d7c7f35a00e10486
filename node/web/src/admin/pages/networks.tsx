import { Button, Group, Stack, Text, Textarea, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { Base } from "../../shared/api/base";
import { api } from "../../shared/api/client";
import { lines } from "../../shared/format";
import { t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { fieldError, Loaded } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { RemoveButton } from "../../shared/parts/remove";
import { useRights } from "../../shared/session";
import { Sortable } from "../parts/sortable";
import { HttpProxySection } from "./http-proxy";

/** Something that has a name, and parts with commas between them. */
interface Named {
  name: string;
  parts: string;
  description: string;
  used_by: string[];
}

interface Kind {
  path: "networks" | "times";
  title: string;
  about: string;
  add: string;
  mark: string;
  help: string;
  load: () => Promise<Named[]>;
  save: (name: string, parts: string, description: string, before?: Named) => Promise<unknown>;
  remove: (name: string) => Promise<unknown>;
}

const KINDS: Kind[] = [
  {
    path: "networks",
    title: t("Networks"),
    about: t("Refer to a network group by its name, such as @office, in any field that accepts networks."),
    add: t("Add a network group"),
    mark: "@",
    help: t("One per line: a network such as 192.0.2.0/24, a single IP address, or another group such as @branch"),
    load: async () => (await api("get", "/networks")).items.map(({ networks, ...rest }) => ({ ...rest, parts: networks })),
    save: (name, networks, description, before) => api("put", "/networks/{name}", { at: { name }, body: { networks, description }, base: new Base(before && { ...before, networks: before.parts }, { listedBy: "name" }) }),
    remove: (name) => api("delete", "/networks/{name}", { at: { name } }),
  },
  {
    path: "times",
    title: t("Schedules"),
    about: t("A schedule limits an action to certain hours or dates, in the server’s local time."),
    add: t("Add a schedule"),
    mark: "",
    help: t("One per line: Mon-Fri 08:00-18:00, weekend, Fri 18:00 - Mon 08:00, or dates such as 2026-12-24 - 2027-01-01"),
    load: async () => (await api("get", "/schedules")).items.map(({ times, ...rest }) => ({ ...rest, parts: times })),
    save: (name, times, description, before) => api("put", "/schedules/{name}", { at: { name }, body: { times, description }, base: new Base(before && { ...before, times: before.parts }, { listedBy: "name" }) }),
    remove: (name) => api("delete", "/schedules/{name}", { at: { name } }),
  },
];

export function NetworksPage() {
  return (
    <Page title={t("Networks and schedules")} about={t("Define network groups and schedules once, then refer to them by name in other settings.")}>
      {KINDS.map((kind) => <All key={kind.path} kind={kind} />)}
      <HttpProxySection />
    </Page>
  );
}

function All({ kind }: { kind: Kind }) {
  const all = useQuery({ queryKey: [kind.path], queryFn: kind.load });
  const rights = useRights();
  const [opened, setOpened] = useState<{ one?: Named } | null>(null);
  return (
    <Stack gap="xs">
      <Group justify="space-between">
        <Title order={2} size="h4">{kind.title}</Title>
        {rights.full && <Button variant="default" onClick={() => setOpened({})}>{kind.add}</Button>}
      </Group>
      <Text size="sm">{kind.about}</Text>
      <Loaded query={all}>
        {(items) => items.length === 0 ? null : (
          <Sortable label={kind.title} rows={items} rowKey={(one) => one.name} onOpen={(one) => setOpened({ one })}
            columns={[
              { title: t("Name"), cell: (one) => kind.mark + one.name, by: true },
              { title: kind.title, cell: (one) => one.parts || "—" },
              { title: t("Used by"), cell: (one) => one.used_by.join(", ") || "—", by: true },
            ]} />
        )}
      </Loaded>
      {opened && <NamedEditor kind={kind} before={opened.one} readOnly={!rights.full} close={() => setOpened(null)} />}
    </Stack>
  );
}

function NamedEditor({ kind, before, readOnly, close }: { kind: Kind; before?: Named; readOnly: boolean; close: () => void }) {
  const queries = useQueryClient();
  const [name, setName] = useState(before?.name ?? "");
  const [parts, setParts] = useState((before?.parts ?? "").split(",").map((one) => one.trim()).join("\n"));
  const [description, setDescription] = useState(before?.description ?? "");
  const save = useMutation({
    mutationFn: () => kind.save(name.trim(), lines(parts).join(", "), description, before),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={before ? kind.mark + before.name : kind.add} opened onClose={close} busy={save.isPending} error={save.error} onSave={readOnly ? undefined : () => save.mutate()}
      extra={before && !readOnly && <RemoveButton label={t("Delete")} what={kind.mark + before.name} consequence={t("A network group or schedule can be deleted only if it is not in use.")} onRemoved={close} remove={() => kind.remove(before.name)} />}>
      {!before && <TextInput label={t("Name")} description={t("Letters, digits, - and _")} required value={name} error={fieldError(save.error, "name")} onChange={(e) => setName(e.currentTarget.value)} autoCapitalize="none" data-autofocus />}
      <Textarea label={kind.title} description={kind.help} autosize minRows={3} value={parts} readOnly={readOnly}
        error={fieldError(save.error, kind.path)} onChange={(e) => setParts(e.currentTarget.value)} autoCapitalize="none" spellCheck={false} />
      <TextInput label={t("Description")} value={description} readOnly={readOnly} onChange={(e) => setDescription(e.currentTarget.value)} />
    </Editor>
  );
}
