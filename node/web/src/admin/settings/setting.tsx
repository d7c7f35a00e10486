// One setting: its value in words, and the dialog that changes it.

import { Button, NumberInput, Select, Switch, Text, Textarea } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, Problem, type Schemas } from "../../shared/api/client";
import { Editor } from "../../shared/parts/editor";
import { useRights } from "../../shared/session";
import { amount, AmountInput, unitsOf } from "./amount";
import { homeOf } from "./homes";

export type Setting = Schemas["SettingView"];

/** Longer values are cut in lists. */
const LONG = 100;

const CHOICES: Record<string, string> = {
  "refuse": "reject",
  "junk": "deliver to Junk",
  "mark": "mark and deliver",
  "domain": "follow the sender’s DMARC policy",
  "nothing": "count only",
  "none": "none",
  "testing": "testing (report TLS failures)",
  "enforce": "enforce (require TLS)",
  "": "none",
};

/** What the value 0 is displayed as, by the phrase that explains it in the setting's description. */
const ZERO_LABELS: [RegExp, string][] = [[/\b0 means unlimited/, "unlimited"], [/\b0 disables/, "disabled"], [/\bWith 0, passwords never/, "never"]];

export function useSettings() {
  return useQuery({ queryKey: ["settings"], queryFn: () => api("get", "/settings") });
}

export const helpOf = (setting: Setting) => homeOf(setting.name).help ?? setting.description.replaceAll("`", "");

function show(setting: Setting, value: unknown): string {
  if (typeof value === "boolean") return value ? "yes" : "no";
  if (typeof value === "number") {
    const units = unitsOf(setting.name);
    const nought = value === 0 ? (ZERO_LABELS.find(([phrase]) => phrase.test(setting.description))?.[1] ?? "0") : undefined;
    return nought ?? (units ? amount(value, units) : value.toLocaleString());
  }
  const text = String(value ?? "");
  if (setting.kind === "choice") return CHOICES[text] ?? text;
  return text.length > LONG ? `${text.slice(0, LONG)} …` : text || "—";
}

export function Value({ setting }: { setting: Setting }) {
  const changed = JSON.stringify(setting.value) !== JSON.stringify(setting.default);
  return <Text span size="sm" fw={changed ? 700 : 400} className="number wrap">{show(setting, setting.value)}{changed ? " (changed)" : ""}</Text>;
}

export function SettingEditor({ setting, close }: { setting: Setting; close: () => void }) {
  const queries = useQueryClient();
  const readOnly = !useRights().full;
  const [value, setValue] = useState<unknown>(setting.value);
  const [{ label }, description, units] = [homeOf(setting.name), helpOf(setting), unitsOf(setting.name)];
  const isNumber = setting.kind === "integer";
  const range = `from ${setting.min ? show(setting, setting.min) : 0} to ${show(setting, setting.max)}`;
  const save = useMutation({
    mutationFn: ({ next }: { next?: unknown }) => {
      // the node would say it in bytes and seconds
      if (isNumber && next !== undefined && (typeof next !== "number" || next < (setting.min ?? 0) || next > (setting.max ?? Infinity))) {
        throw new Problem(0, "invalid", `Enter a value ${range}.`);
      }
      return api("put", "/settings/{name}", { at: { name: setting.name }, body: { value: next ?? null } });
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  const field = { label, description, readOnly };
  return (
    <Editor title={label} opened onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => save.mutate({ next: typeof value === "string" ? value.trim() : value })}
      extra={!readOnly && <Button variant="default" onClick={() => save.mutate({})}>Reset to default</Button>}>
      {setting.kind === "bool" ? (
        <Switch label={label} description={description} checked={Boolean(value)} disabled={readOnly} onChange={(e) => setValue(e.currentTarget.checked)} />
      ) : isNumber && units ? (
        <AmountInput {...field} units={units} initial={Number(setting.value)} onChange={setValue} autoFocus />
      ) : isNumber ? (
        <NumberInput {...field} value={value as number | string} onChange={setValue} allowDecimal={false} allowNegative={false} hideControls data-autofocus />
      ) : setting.kind === "choice" ? (
        <Select {...field} data={setting.choices.map((value) => ({ value, label: show(setting, value) }))} value={String(value ?? "")} onChange={setValue} allowDeselect={false} />
      ) : (
        <Textarea {...field} value={String(value ?? "")} onChange={(e) => setValue(e.currentTarget.value)} autosize minRows={1} maxRows={12} data-autofocus />
      )}
      <Text size="sm" c="dimmed">
        Default: {show(setting, setting.default)}{isNumber && `. Range: ${range}`}. Name on the command line: <code>{setting.name}</code>.
      </Text>
    </Editor>
  );
}
