import { CloseButton, Stack, TextInput, type TextInputProps } from "@mantine/core";
import { type ClipboardEvent, type KeyboardEvent, useRef } from "react";

import { lines } from "../../shared/format";
import { t } from "../../shared/language";

type ListInputProps = Pick<TextInputProps, "id" | "readOnly" | "attributes"> & {
  label: string;
  example: string;
  value: string[];
  onChange: (value: string[]) => void;
  /** The error message. The rows that it quotes are marked. */
  problem?: string;
};

/** A list with one field per entry, followed by an empty field for the next entry. The first field has the `id`. */
export function ListInput({ id, label, example, value, onChange, problem, ...input }: ListInputProps) {
  const list = useRef<HTMLDivElement>(null);
  const hasLastField = value.at(-1) === "" || (input.readOnly && value.length > 0);
  const rows = hasLastField ? value : [...value, ""];
  const focus = (row: number) => list.current?.querySelectorAll("input")[row]?.focus();
  const replace = (row: number, entries: string[]) => onChange([...rows.slice(0, row), ...entries, ...rows.slice(row + 1)]);
  const paste = (row: number, event: ClipboardEvent) => {
    const pasted = lines(event.clipboardData.getData("text/plain"));
    if (pasted.length < 2 || input.readOnly) return;
    event.preventDefault();
    replace(row, rows[row] ? [rows[row], ...pasted] : pasted);
  };
  // Enter continues the list, so that a half-entered list is not saved. In an empty field, it submits the form.
  const advance = (row: number, event: KeyboardEvent) => {
    if (event.key !== "Enter" || rows[row] === "") return;
    event.preventDefault();
    focus(row + 1);
  };
  const placeholder = input.readOnly ? t("empty") : t("Add an entry, such as {example}", { example });
  return (
    <Stack ref={list} gap={6}>
      {rows.map((entry, row) => (
        <TextInput key={row} {...input} id={row === 0 ? id : undefined} aria-label={row === 0 ? undefined : t("{label}, entry {n}", { label, n: row + 1 })}
          value={entry} placeholder={placeholder} error={entry !== "" && problem?.includes(`"${entry.trim()}"`)} autoCapitalize="none" autoComplete="off" spellCheck={false}
          onChange={(e) => replace(row, [e.currentTarget.value])} onPaste={(e) => paste(row, e)} onKeyDown={(e) => advance(row, e)}
          rightSectionPointerEvents="auto"
          rightSection={entry !== "" && !input.readOnly && (
            <CloseButton aria-label={t("Remove {entry}", { entry })} onClick={() => { replace(row, []); focus(row); }} />
          )} />
      ))}
    </Stack>
  );
}
