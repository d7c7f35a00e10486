import { Alert, Badge, Button, Chip, Group, Progress, ScrollArea, Stack, Text } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useBlocker } from "@tanstack/react-router";
import { useState } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { bytes, escapeFormulas, saveText } from "../../../shared/format";
import { plural, said, t } from "../../../shared/language";
import { Empty, ProblemAlert } from "../../../shared/parts/feedback";
import { Listing, Pages } from "../../../shared/parts/listing";

type Row = Schemas["ImportRow"];

export interface Table {
  text: string;
  domain: string | null;
  template: string | null;
  make_groups: boolean;
  update_existing: boolean;
  guessed: boolean;
}

const SIZE = 50;

/** Most users of one request, as the API says. */
const MOST = 100;

const STATES: Record<Row["state"], [string, string]> = {
  new: [t("new|import line"), "blue"],
  made: [t("created|import line"), "green"],
  exists: [t("already present"), "gray"],
  outdated: [t("to be updated"), "blue"],
  updated: [t("updated|import line"), "green"],
  bad: [t("invalid"), "red"],
};

const KINDS: Record<Row["kind"], string> = {
  user: t("user"), group: t("group"), alias: t("alias"), shared_mailbox: t("shared mailbox"), room: t("room|import line"), equipment: t("equipment|import line"),
};

/** Such as "2 users, 1 group". */
function counted(rows: Row[]): string {
  const kinds = [["user"], ["group"], ["alias"], ["shared_mailbox"], ["room", "equipment"]];
  const counts = kinds.map((names) => rows.filter((row) => names.includes(row.kind)).length);
  const [users, groups, aliases, shared, resources] = counts;
  const parts = [
    plural(users, "{n} user", "{n} users"), plural(groups, "{n} group", "{n} groups"), plural(aliases, "{n} alias", "{n} aliases"),
    plural(shared, "{n} shared mailbox", "{n} shared mailboxes"), plural(resources, "{n} resource", "{n} resources"),
  ];
  return parts.filter((_, at) => counts[at] > 0).join(", ") || parts[0];
}

function describeSettings({ settings }: Row): string {
  if (!settings) return "";
  const to = settings.forward_to.join(", ");
  const parts = [
    settings.disabled && t("disabled"),
    settings.quota_bytes && t("quota of {size}", { size: bytes(settings.quota_bytes) }),
    settings.quota_items && t("at most {n} items", { n: settings.quota_items }),
    to && (settings.forward_only ? t("forwards only to {to}", { to }) : t("forwards a copy to {to}", { to })),
  ];
  return parts.filter(Boolean).join(", ");
}

/** What becomes of each line, and making the users in steps: a break in between is gone on from. */
export function ImportRun(props: { table: Table; rows: Row[]; generate: boolean; onBegin: () => void }) {
  const { table, generate } = props;
  const queries = useQueryClient();
  const [done, setDone] = useState<ReadonlyMap<number, Row>>(new Map());
  const [saved, setSaved] = useState(false);
  const rows = props.rows.map((row) => done.get(row.line) ?? row);
  const waiting = rows.filter((row) => row.state === "new" || row.state === "outdated").map((row) => row.line);
  const updates = rows.some((row) => row.state === "outdated" || row.state === "updated");
  const make = useMutation({
    mutationFn: async () => {
      props.onBegin();
      const step = Math.min(MOST, Math.max(5, Math.ceil(waiting.length / 50)));
      for (let at = 0; at < waiting.length; at += step) {
        const body = { ...table, generate_passwords: generate, make: waiting.slice(at, at + step) };
        const report = await api("post", "/users/import", { body });
        setSaved(false);
        setDone((before) => new Map([...before, ...report.rows.map((row) => [row.line, row] as const)]));
      }
    },
    onSettled: async () => {
      await queries.invalidateQueries({ queryKey: ["users"] });
      await queries.invalidateQueries({ queryKey: ["groups"] });
      await queries.invalidateQueries({ queryKey: ["aliases"] });
      await queries.invalidateQueries({ queryKey: ["shared-mailboxes"] });
      await queries.invalidateQueries({ queryKey: ["resources"] });
    },
  });
  const passwords = rows.filter((row) => row.password);
  const unsaved = passwords.length > 0 && !saved;
  useBlocker({
    shouldBlockFn: () => (unsaved || make.isPending) && !window.confirm(unsaved ? t("The generated passwords have not been downloaded and cannot be shown again. Leave anyway?") : t("The import is still running. Leave anyway?")),
    enableBeforeUnload: () => unsaved || make.isPending,
  });
  const save = () => {
    saveText("posthouse-passwords.csv", `Name;Password\n${passwords.map((row) => `${escapeFormulas(row.name)};${row.password}\n`).join("")}`);
    setSaved(true);
  };
  const all = done.size + waiting.length;
  const ended = done.size > 0 && waiting.length === 0;
  const made = rows.filter((row) => row.state === "made");
  const warnings = rows.flatMap((row) => (row.warnings ?? []).map((text) => `${t("Line")} ${row.line}: ${said(text)}`));
  return (
    <Stack>
      {(make.isPending || done.size > 0) && (
        <div>
          <Progress value={all ? (done.size / all) * 100 : 100} aria-label={t("Import progress")} />
          <Text size="sm" c="dimmed" mt={4} role="status" className="number">{t("{done} of {total} lines processed", { done: done.size, total: all })}</Text>
        </div>
      )}
      <ProblemAlert error={make.error} />
      {warnings.length > 0 && (
        <Alert color="yellow" variant="light" title={t("These values are not imported")}>
          <ScrollArea.Autosize mah={240}>{warnings.map((text, at) => <Text key={at} size="sm" className="wrap">{text}</Text>)}</ScrollArea.Autosize>
        </Alert>
      )}
      {ended && <Alert color="green" variant="light" role="status" title={updates ? t("The import is complete") : plural(made.length, "{accounts} was created", "{accounts} were created", { accounts: counted(made) })} />}
      {passwords.length > 0 && (
        <Alert color="yellow" variant="light" title={t("Download the generated passwords now")}>
          <Text size="sm" mb="xs">{t("The passwords cannot be retrieved after you leave this page. Give them to the users, then delete the file.")}</Text>
          <Button variant="default" onClick={save}>{saved ? t("Download again") : t("Download names and passwords ({n})", { n: passwords.length })}</Button>
        </Alert>
      )}
      {!ended && (
        <Group>
          <Button onClick={() => make.mutate()} loading={make.isPending} disabled={waiting.length === 0}>
            {waiting.length === 0 ? t("Nothing to import") : updates ? t("Import and update") : t("Create {accounts}", { accounts: counted(rows.filter((row) => row.state === "new")) })}
          </Button>
        </Group>
      )}
      <Rows rows={rows} />
    </Stack>
  );
}

function Rows({ rows }: { rows: Row[] }) {
  const [shown, setShown] = useState("all");
  const [page, setPage] = useState(1);
  const count = (state: Row["state"]) => rows.filter((row) => row.state === state).length;
  const states = (Object.keys(STATES) as Row["state"][]).filter((state) => count(state) > 0);
  // a choice that no line has any more shows all
  const chosen = states.find((state) => state === shown);
  const found = chosen ? rows.filter((row) => row.state === chosen) : rows;
  if (rows.length === 0) return <Empty title={t("The file has no data after the header line")} />;
  return (
    <Stack>
      {states.length > 1 && (
        <Chip.Group value={chosen ?? "all"} onChange={(value) => { setShown(value); setPage(1); }}>
          <Group gap="xs" role="radiogroup" aria-label={t("Filter by status")}>
            <Chip value="all">{t("All {n}", { n: rows.length })}</Chip>
            {states.map((state) => <Chip key={state} value={state}>{`${count(state)} ${STATES[state][0]}`}</Chip>)}
          </Group>
        </Chip.Group>
      )}
      <Listing label={t("Lines of the import file")} rows={found.slice((page - 1) * SIZE, page * SIZE)} rowKey={(row) => row.line}
        columns={[
          { title: t("Name"), cell: (row) => row.name || "—" },
          { title: t("Full name"), cell: (row) => row.display_name || "—" },
          ...(rows.some((row) => row.kind !== "user") ? [{ title: t("Type"), cell: (row: Row) => KINDS[row.kind] }] : []),
          ...(rows.some(describeSettings) ? [{ title: t("Settings"), cell: (row: Row) => describeSettings(row) || "—" }] : []),
          { title: t("Line"), cell: (row) => row.line },
          { title: t("Status"), cell: (row) => <Badge color={STATES[row.state][1]} variant="light">{STATES[row.state][0]}</Badge> },
          { title: t("Problem"), cell: (row) => (row.problem ? said(sentence(row.problem)) : "—") },
        ]} />
      <Pages total={found.length} size={SIZE} page={page} onPage={setPage} />
    </Stack>
  );
}
