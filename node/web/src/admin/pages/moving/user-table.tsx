import { Alert, Button, Group, Textarea } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { said, t } from "../../../shared/language";
import { CharsetChoice, CharsetGuess } from "../../../shared/parts/charset";
import { ProblemAlert } from "../../../shared/parts/feedback";
import { FileButton } from "../../../shared/parts/file-button";
import { type Column, Listing } from "../../../shared/parts/listing";
import { textOf } from "../users/import";

type Row = Schemas["MigrationUserRow"];

/** The number of lines that the preview shows. */
const MAX_ROWS = 500;

function remark(row: Row): string {
  return row.problem || row.warning;
}

const COLUMNS: Column<Row>[] = [
  { title: t("Line"), cell: (row) => row.line },
  { title: t("Target user"), cell: (row) => row.address || "—" },
  { title: t("Source name"), cell: (row) => row.login || "—" },
  { title: t("Password"), cell: (row) => (row.has_password ? t("Yes") : "—") },
  { title: t("Problem"), cell: (row) => (remark(row) ? said(sentence(remark(row))) : "—") },
];

function Preview({
  rows,
  unknown_columns: unknown,
}: Schemas["MigrationUserPreview"]): ReactElement {
  const shown = [...rows.filter(remark), ...rows.filter((row) => !remark(row))].slice(0, MAX_ROWS);
  return (
    <>
      {unknown.length > 0 && (
        <Alert color="yellow" variant="light" title={t("These unknown columns are ignored")}>
          {unknown.join(", ")}
        </Alert>
      )}
      <Listing label={t("Preview")} columns={COLUMNS} rows={shown} rowKey={(row) => row.line} />
      {shown.length < rows.length &&
        t("{shown} lines are shown, starting with those that have a problem.", {
          shown: shown.length,
        })}
    </>
  );
}

interface Props {
  migrationId: string;
  text: string;
  onChange: (text: string) => void;
}

/** The table of users to migrate, which is typed, pasted or read from a file. */
export function UserTable({ migrationId, text, onChange }: Props): ReactElement {
  const preview = useMutation({
    mutationFn: (table: string) =>
      api("post", "/migrations/{id}/people/import", {
        at: { id: migrationId },
        body: { text: table, dry_run: true },
      }),
  });
  const load = useMutation({
    mutationFn: async ({ file, charset }: { file: File; charset?: string }) => ({
      file,
      ...(await textOf(file, charset)),
    }),
    onSuccess: (table) => {
      onChange(table.text);
      preview.mutate(table.text);
    },
  });
  const loaded = load.data;
  const edit = (value: string): void => {
    onChange(value);
    preview.reset();
    load.reset();
  };
  return (
    <>
      <Textarea
        label={t("Users")}
        description={t(
          "One per line: user;source username;source password. Only the first field is required. You can paste columns from a spreadsheet.",
        )}
        autosize
        minRows={5}
        maxRows={14}
        value={text}
        onChange={(e) => edit(e.currentTarget.value)}
        autoCapitalize="none"
        autoComplete="off"
        spellCheck={false}
      />
      <Group>
        <FileButton
          onChange={(file) => file && load.mutate({ file })}
          inputProps={{ "aria-label": t("File to import") }}
        >
          {(button) => (
            <Button {...button} variant="default" loading={load.isPending}>
              {t("Choose a file")}
            </Button>
          )}
        </FileButton>
        <Button
          variant="default"
          disabled={text.trim() === ""}
          loading={preview.isPending}
          onClick={() => preview.mutate(text)}
        >
          {t("Preview")}
        </Button>
      </Group>
      {loaded && (
        <CharsetChoice
          charset={loaded.charset}
          onChange={(charset) => load.mutate({ file: loaded.file, charset })}
        />
      )}
      {loaded?.guessed && preview.data && (
        <CharsetGuess
          charset={loaded.charset}
          names={preview.data.rows.flatMap((row) => [row.address, row.login])}
        />
      )}
      <ProblemAlert error={load.error ?? preview.error} />
      {preview.data && <Preview {...preview.data} />}
    </>
  );
}
