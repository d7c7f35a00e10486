import { Button, Group, Paper, Stack, Text, Title } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type FormEvent, type ReactNode, useRef, useState } from "react";

import { Base } from "../../shared/api/base";
import { api, Problem } from "../../shared/api/client";
import { plural, t } from "../../shared/language";
import { useUnsavedWarning } from "../../shared/parts/form";
import { useRights } from "../../shared/session";
import { SettingField } from "./field";
import { type Draft, matches, rangeError, type Setting, toDraft, toValue } from "./setting";
import { areReversed, THRESHOLDS } from "./thresholds";

/** The input that has not been saved, with its error, by the name of the setting. */
type Edits = Record<string, { draft: Draft; base?: Base; error?: string } | undefined>;

/** Omits the start of the server's message, which names the setting by its key. */
function errorText(error: unknown): string {
  if (!(error instanceof Problem)) return String(error);
  return `${error.message.replace(/^\S+ must be a list of [^;]+; /, "")} ${error.remedy}`.trim();
}

/** Holds the input of a form and saves it. The API changes one setting per request, so saving stops at the first error and the rest stays unsaved. */
function useEdits(settings: Setting[]) {
  const queries = useQueryClient();
  const [edits, setEdits] = useState<Edits>({});
  const draftOf = (setting: Setting) => {
    const edit = edits[setting.name];
    return edit ? edit.draft : toDraft(setting, setting.value);
  };
  const changed = settings.filter((setting) => !matches(setting, draftOf(setting), setting.value));

  const reject = (errors: [name: string, error: string][]) => {
    for (const [name, error] of errors) setEdits((all) => ({ ...all, [name]: all[name] && { ...all[name], error } }));
    document.getElementById(errors[0][0])?.focus();
    return false;
  };
  const orderError = ({ name }: Setting) => {
    if (!THRESHOLDS.includes(name)) return undefined;
    const [junk, rejection] = THRESHOLDS.map((key) => settings.find((one) => one.name === key)).map((one) => one && draftOf(one));
    return areReversed(junk, rejection) ? t("The threshold for rejection must be higher than the threshold for Junk. Set a threshold to 0 to disable it.") : undefined;
  };
  const store = async (setting: Setting) => {
    const { name } = setting;
    const draft = draftOf(setting);
    const value = matches(setting, draft, setting.default) ? null : toValue(draft);
    const stored = await api("put", "/settings/{name}", { at: { name }, body: { value }, base: edits[name]?.base });
    queries.setQueryData<Setting[]>(["settings"], (all) => all?.map((one) => (one.name === name ? stored : one)));
    // Input that was typed during the request is kept.
    setEdits((all) => (all[name]?.draft === draft ? { ...all, [name]: undefined } : all));
  };
  const save = useMutation({
    mutationFn: async () => {
      const invalid = changed.flatMap((setting): [string, string][] => {
        const error = rangeError(setting, draftOf(setting)) || orderError(setting);
        return error ? [[setting.name, error]] : [];
      });
      if (invalid.length > 0) return reject(invalid);
      for (const setting of changed) {
        try {
          await store(setting);
        } catch (error) {
          return reject([[setting.name, errorText(error)]]);
        }
      }
      return true;
    },
    onSettled: () => void queries.invalidateQueries(),
  });
  const edit = (setting: Setting, draft: Draft) => {
    if (!save.isPending) save.reset();
    // A list or a text contains what others have entered. Any other value is entered whole.
    const base = Array.isArray(draft) || setting.kind === "text" ? new Base(setting, { listedBy: "name" }) : undefined;
    setEdits((all) => ({ ...all, [setting.name]: { draft, base: all[setting.name]?.base ?? base } }));
  };
  return { edits, draftOf, changed, edit, save, discard: () => setEdits({}) };
}

export interface SettingsGroup {
  title: string;
  settings: Setting[];
  /** Is displayed beside the title. */
  aside?: ReactNode;
}

/** The settings of a page, in titled groups. One Save button stores them all. */
export function SettingsForm(props: {
  groups: SettingsGroup[];
  /** Hides the other settings, unless they have unsaved input. */
  filter?: (setting: Setting) => boolean;
  withNames?: boolean;
}) {
  const form = useRef<HTMLFormElement>(null);
  const readOnly = !useRights().full;
  const { edits, draftOf, changed, edit, save, discard } = useEdits(props.groups.flatMap((group) => group.settings));
  useUnsavedWarning(changed.length > 0);
  // The buttons disappear after they are used, and the focus must not be lost with them.
  const keepFocus = () => form.current?.focus({ preventScroll: true });
  const submit = (event: FormEvent) => {
    event.preventDefault();
    if (document.activeElement instanceof HTMLButtonElement) keepFocus();
    if (changed.length > 0 && !save.isPending) save.mutate();
  };
  const isShown = (setting: Setting) => changed.includes(setting) || (props.filter?.(setting) ?? true);
  return (
    <form ref={form} className="settings-form" aria-label={t("Settings")} tabIndex={-1} onSubmit={submit} noValidate>
      <Stack gap="lg">
        {props.groups.filter((group) => group.settings.some(isShown)).map((group) => (
          <GroupFrame key={group.title} group={group}>
            {group.settings.filter(isShown).map((setting) => (
              <SettingField key={setting.name} setting={setting} draft={draftOf(setting)} error={edits[setting.name]?.error}
                onChange={(draft) => edit(setting, draft)} readOnly={readOnly} withName={props.withNames} />
            ))}
          </GroupFrame>
        ))}
        {(changed.length > 0 || save.data) && (
          <Paper withBorder shadow="sm" p="sm" className="save-bar">
            {changed.length > 0 ? (
              <Group justify="flex-end" gap="xs">
                <Text size="sm" fw={600} me="auto">{plural(changed.length, "{n} unsaved change", "{n} unsaved changes")}</Text>
                <Button variant="default" disabled={save.isPending} onClick={() => { keepFocus(); discard(); }}>{t("Discard")}</Button>
                <Button type="submit" loading={save.isPending}>{t("Save")}</Button>
              </Group>
            ) : <Text size="sm" role="status">{t("Saved")}</Text>}
          </Paper>
        )}
      </Stack>
    </form>
  );
}

function GroupFrame({ group, children }: { group: SettingsGroup; children: ReactNode }) {
  return (
    <Stack component="section" aria-label={group.title} gap="xs">
      <Group justify="space-between" align="baseline" gap="xs">
        <Title order={2} size="h4">{group.title}</Title>
        {group.aside}
      </Group>
      <Paper withBorder className="settings">{children}</Paper>
    </Stack>
  );
}
