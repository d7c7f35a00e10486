import { Alert, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useId, useState } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { readText } from "../../../shared/file-text";
import { said, t } from "../../../shared/language";
import { CharsetChoice, CharsetGuess } from "../../../shared/parts/charset";
import { Editor } from "../../../shared/parts/editor";
import { Loaded } from "../../../shared/parts/feedback";
import { type Column, Listing } from "../../../shared/parts/listing";
import { LARGEST, textOf } from "../users/import";
import { STATUS } from "./member-status";

type Row = Schemas["MemberImportRow"];

/** The number of lines that the preview shows. */
const MAX_ROWS = 500;

const RESULT: Record<Row["state"], string> = {
  new: t("Will be added|list"),
  exists: t("Already on the list"),
  duplicate: t("Repeats an earlier line"),
  opted_out: t("Skipped: opted out"),
  bad: t("Skipped: invalid"),
};

const COLUMNS: Column<Row & { key: string }>[] = [
  { title: t("Line"), cell: (row) => row.line },
  { title: t("Address"), cell: (row) => row.address },
  { title: t("Name"), cell: (row) => <bdi>{row.name}</bdi> },
  { title: t("Status"), cell: (row) => row.status && STATUS[row.status] },
  { title: t("Result"), cell: (row) => <>{RESULT[row.state]}{row.problem && <Text size="sm" fw={600}>{said(sentence(row.problem))}</Text>}</> },
];

/** The export of a full list is larger than the files that the server decodes, so it is decoded here. */
async function decode(file: File, charset?: string): Promise<Schemas["TableText"]> {
  const text = file.size > LARGEST && !charset ? await readText(file) : "";
  return text && !text.includes("\uFFFD") ? { text, charset: "utf-8", guessed: false } : textOf(file, charset);
}

function Preview({ rows, unknown_columns: unknown }: Schemas["MemberImportPreview"]) {
  const problems = rows.filter((row) => row.problem);
  const others = rows.filter((row) => !row.problem);
  const shown = [...problems, ...others].slice(0, MAX_ROWS).map((row, index) => ({ ...row, key: String(index) }));
  const added = rows.filter((row) => row.state === "new").length;
  return (
    <>
      {unknown.length > 0 && <Alert color="yellow" variant="light" title={t("These columns were not recognised")}>{unknown.join(", ")}</Alert>}
      <Text>{t("Addresses to add: {added} of {total}. Lines with a problem: {problems}.", { added, total: rows.length, problems: problems.length })}</Text>
      <Listing label={t("Preview")} columns={COLUMNS} rows={shown} rowKey={(row) => row.key} />
      {shown.length < rows.length && <Text size="sm" c="dimmed">{t("{shown} lines are shown, starting with those that have a problem.", { shown: shown.length })}</Text>}
    </>
  );
}

/** Shows what a file would add to a list, and imports it after confirmation. */
export function MemberImportDialog({ listId, file, close }: { listId: string; file: File; close: () => void }) {
  const queries = useQueryClient();
  const at = { id: listId };
  const dialogId = useId();
  const [charset, setCharset] = useState<string>();
  const preview = useQuery({
    queryKey: ["member-import", dialogId, charset],
    queryFn: async () => {
      const table = await decode(file, charset);
      return { table, plan: await api("post", "/mailing-lists/{id}/members/preview", { at, body: { csv: table.text } }) };
    },
    gcTime: 0,
    retry: false,
  });
  const save = useMutation({
    mutationFn: (csv: string) => api("post", "/mailing-lists/{id}/members", { at, body: { add: [], remove: [], csv, skip_invalid: true } }),
    onSuccess: async () => {
      await queries.invalidateQueries({ queryKey: ["mailing-lists"] });
      close();
    },
  });
  const decoded = preview.data?.table;
  const onSave = decoded ? () => save.mutate(decoded.text) : undefined;
  return (
    <Editor title={t("Import members (CSV)")} opened keep onClose={close} onSave={onSave} save={t("Import")} busy={save.isPending} error={save.error}>
      <Loaded query={preview}>
        {({ table, plan }) => (
          <>
            <CharsetChoice charset={table.charset} onChange={setCharset} />
            {table.guessed && <CharsetGuess charset={table.charset} names={plan.rows.flatMap((row) => [row.address, row.name])} />}
            <Preview {...plan} />
          </>
        )}
      </Loaded>
    </Editor>
  );
}
