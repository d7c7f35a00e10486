import { Box, Button, Group, Paper, Stack, Text } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type FormEvent, type ReactNode, useState, useSyncExternalStore } from "react";

import { t } from "../../shared/language";
import { saveSections } from "../../shared/parts/editor";
import { ProblemAlert } from "../../shared/parts/feedback";
import { type Section, Sections, useUnsavedWarning } from "../../shared/parts/form";

/** The sections that hold unsaved input. React can observe whether there are any. */
class UnsavedSections extends Set<Section> {
  private listener?: () => void;

  // A section registers again whenever it renders, so the listener waits for the end of that update.
  private notify(): void {
    queueMicrotask(() => this.listener?.());
  }

  override add(section: Section): this {
    this.notify();
    return super.add(section);
  }

  override delete(section: Section): boolean {
    this.notify();
    return super.delete(section);
  }

  subscribe = (listener: () => void): (() => void) => {
    this.listener = listener;
    return () => (this.listener = undefined);
  };
}

/** A form that fills a page. One Save button stores all its sections (see `useSection`), and leaving the page with unsaved input asks first. */
export function PageForm({ readOnly, children }: { readOnly: boolean; children: ReactNode }) {
  const queries = useQueryClient();
  const [sections] = useState(() => new UnsavedSections());
  // A new key resets every field to its stored value.
  const [version, setVersion] = useState(0);
  const save = useMutation({
    mutationFn: saveSections,
    onSettled: async (saved) => {
      // After an error, the earlier sections have been stored all the same.
      await queries.invalidateQueries();
      if (saved) setVersion(version + 1);
    },
  });
  const submit = (event: FormEvent) => {
    event.preventDefault();
    if (!readOnly && !save.isPending) save.mutate([...sections]);
  };
  const discard = () => {
    save.reset();
    setVersion(version + 1);
  };
  return (
    <form onSubmit={submit} noValidate>
      {/* Input during a save would be lost in the reset that follows it. */}
      <Box key={version} inert={save.isPending}>
        <Sections value={readOnly ? null : sections}>{children}</Sections>
      </Box>
      {!readOnly && <SaveBar sections={sections} busy={save.isPending} saved={save.data === true} error={save.error} discard={discard} />}
    </form>
  );
}

function SaveBar(props: { sections: UnsavedSections; busy: boolean; saved: boolean; error: unknown; discard: () => void }) {
  const { sections, busy } = props;
  const unsaved = useSyncExternalStore(sections.subscribe, () => sections.size > 0);
  useUnsavedWarning(unsaved);
  return (
    <Paper withBorder shadow="sm" p="sm" mt="lg" className="save-bar">
      <Stack gap="xs">
        <ProblemAlert error={props.error} />
        <Group justify="flex-end" gap="xs">
          <Text size="sm" role="status" flex={1} fw={unsaved ? 600 : undefined}>
            {unsaved ? t("Unsaved changes") : props.saved && t("All changes have been saved.")}
          </Text>
          {unsaved && <Button variant="default" disabled={busy} onClick={props.discard}>{t("Discard|changes")}</Button>}
          <Button type="submit" loading={busy}>{t("Save")}</Button>
        </Group>
      </Stack>
    </Paper>
  );
}
