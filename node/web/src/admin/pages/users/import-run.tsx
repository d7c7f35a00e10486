import { Alert, Badge, Button, Chip, Group, Progress, Stack, Text } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useBlocker } from "@tanstack/react-router";
import { useState } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { escapeFormulas, saveText } from "../../../shared/format";
import { Empty, ProblemAlert } from "../../../shared/parts/feedback";
import { Listing, Pages } from "../../../shared/parts/listing";

type Row = Schemas["ImportRow"];

export interface Table {
  text: string;
  domain: string | null;
  template: string | null;
  make_groups: boolean;
}

const SIZE = 50;

/** Most users of one request, as the API says. */
const MOST = 100;

const STATES: Record<Row["state"], [string, string]> = {
  new: ["new", "blue"],
  made: ["created", "green"],
  exists: ["already present", "gray"],
  bad: ["invalid", "red"],
};

const KINDS: [Row["kind"], string][] = [["user", "users"], ["group", "groups"], ["alias", "aliases"]];

/** Such as "2 users, 1 group". */
function counted(rows: Row[]): string {
  const counts = KINDS.map(([kind, many]) => [rows.filter((row) => row.kind === kind).length, kind, many] as const);
  return counts.filter(([count]) => count > 0).map(([count, one, many]) => `${count} ${count === 1 ? one : many}`).join(", ") || "0 users";
}

/** What becomes of each line, and making the users in steps: a break in between is gone on from. */
export function ImportRun(props: { table: Table; rows: Row[]; generate: boolean; undecided: boolean; onBegin: () => void }) {
  const { table, generate } = props;
  const queries = useQueryClient();
  const [done, setDone] = useState<ReadonlyMap<number, Row>>(new Map());
  const [saved, setSaved] = useState(false);
  const rows = props.rows.map((row) => done.get(row.line) ?? row);
  const waiting = rows.filter((row) => row.state === "new").map((row) => row.line);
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
    },
  });
  const passwords = rows.filter((row) => row.password);
  const unsaved = passwords.length > 0 && !saved;
  useBlocker({
    shouldBlockFn: () => (unsaved || make.isPending) && !window.confirm(unsaved ? "The generated passwords have not been downloaded and cannot be shown again. Leave anyway?" : "The import is still running. Leave anyway?"),
    enableBeforeUnload: () => unsaved || make.isPending,
  });
  const save = () => {
    saveText("posthouse-passwords.csv", `Name;Password\n${passwords.map((row) => `${escapeFormulas(row.name)};${row.password}\n`).join("")}`);
    setSaved(true);
  };
  const all = done.size + waiting.length;
  const ended = done.size > 0 && waiting.length === 0;
  const made = rows.filter((row) => row.state === "made");
  return (
    <Stack>
      {(make.isPending || done.size > 0) && (
        <div>
          <Progress value={all ? (done.size / all) * 100 : 100} aria-label="Import progress" />
          <Text size="sm" c="dimmed" mt={4} role="status" className="number">{done.size} of {all} lines processed</Text>
        </div>
      )}
      <ProblemAlert error={make.error} />
      {ended && <Alert color="green" variant="light" role="status" title={`${counted(made)} ${made.length === 1 ? "was" : "were"} created`} />}
      {passwords.length > 0 && (
        <Alert color="yellow" variant="light" title="Download the generated passwords now">
          <Text size="sm" mb="xs">The passwords cannot be retrieved after you leave this page. Give them to the users, then delete the file.</Text>
          <Button variant="default" onClick={save}>{saved ? "Download again" : `Download names and passwords (${passwords.length})`}</Button>
        </Alert>
      )}
      {!ended && (
        <Group>
          <Button onClick={() => make.mutate()} loading={make.isPending} disabled={waiting.length === 0 || props.undecided}>
            {waiting.length === 0 ? "Nothing to import" : `Create ${counted(rows.filter((row) => row.state === "new"))}`}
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
  if (rows.length === 0) return <Empty title="The file has no data after the header line" />;
  return (
    <Stack>
      {states.length > 1 && (
        <Chip.Group value={chosen ?? "all"} onChange={(value) => { setShown(value); setPage(1); }}>
          <Group gap="xs" role="radiogroup" aria-label="Filter by status">
            <Chip value="all">All {rows.length}</Chip>
            {states.map((state) => <Chip key={state} value={state}>{`${count(state)} ${STATES[state][0]}`}</Chip>)}
          </Group>
        </Chip.Group>
      )}
      <Listing label="Lines of the import file" rows={found.slice((page - 1) * SIZE, page * SIZE)} rowKey={(row) => row.line}
        columns={[
          { title: "Name", cell: (row) => row.name || "—" },
          { title: "Full name", cell: (row) => row.display_name || "—" },
          ...(rows.some((row) => row.kind !== "user") ? [{ title: "Type", cell: (row: Row) => row.kind }] : []),
          { title: "Line", cell: (row) => row.line },
          { title: "Status", cell: (row) => <Badge color={STATES[row.state][1]} variant="light">{STATES[row.state][0]}</Badge> },
          { title: "Problem", cell: (row) => (row.problem ? sentence(row.problem) : "—") },
        ]} />
      <Pages total={found.length} size={SIZE} page={page} onPage={setPage} />
    </Stack>
  );
}
