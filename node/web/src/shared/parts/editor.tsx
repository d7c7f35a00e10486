import { Button, Group, Stack } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { type FormEvent, type ReactNode, useState } from "react";

import { Problem } from "../api/client";
import { t } from "../language";
import { Dialog } from "./dialog";
import { useIsPhone } from "./listing";
import { ProblemAlert } from "./feedback";
import { type Section, Sections } from "./form";

/** This style keeps the Save button and its error visible in a form that is taller than the window. */
const STICKY_FOOTER = { position: "sticky", bottom: 0, zIndex: 3, margin: "-0.5rem -1rem -1rem", padding: "0.5rem 1rem 1rem", background: "var(--mantine-color-body)" } as const;

/** Stores the sections in turn, unless one of them blocks saving. Resolves to `false` if the user cancels. */
export async function saveSections(sections: Section[]): Promise<boolean> {
  const blocker = sections.find((section) => section.blocker)?.blocker;
  if (blocker) throw new Problem(0, "invalid", blocker);
  for (const section of sections) {
    if ((await section.save?.()) === false) return false;
  }
  return true;
}

/** A dialog with a form, which fills the window of a phone. Save and Enter store the changed sections (see `useSection`) and then call `onSave`. */
export function Editor(props: {
  title: string;
  opened: boolean;
  onClose: () => void;
  onSave?: () => void;
  save?: string;
  busy?: boolean;
  error?: unknown;
  /** Further actions at the left of the buttons, such as removal. */
  extra?: ReactNode;
  /** Stays open when somebody clicks beside it, even without anything to save. */
  keep?: boolean;
  /** Makes room for a table with many columns. */
  wide?: boolean;
  children: ReactNode;
}) {
  const phone = useIsPhone();
  const [sections] = useState(() => new Set<Section>());
  const saving = useMutation({ mutationFn: saveSections, onSuccess: (saved) => void (saved && props.onSave?.()) });
  const submit = (event: FormEvent) => {
    event.preventDefault();
    // a dialog over this one is outside of it on the page, but not for events
    event.stopPropagation();
    if (sections.size > 0) return saving.mutate([...sections]);
    saving.reset();
    props.onSave?.();
  };
  return (
    <Dialog
      opened={props.opened}
      onClose={props.onClose}
      title={props.title}
      size={props.wide ? "70rem" : "lg"}
      styles={{ title: { fontWeight: 600, fontSize: "var(--mantine-font-size-lg)" }, content: { scrollPaddingBlock: "5rem" } }}
      fullScreen={phone}
      isForm={props.onSave !== undefined}
      keep={props.keep}
    >
      <form onSubmit={submit} noValidate>
        <Stack>
          <Sections value={props.onSave ? sections : null}>{props.children}</Sections>
          <Stack style={props.onSave && STICKY_FOOTER}>
            <ProblemAlert error={saving.error ?? props.error} />
            <Group justify="space-between">
              <Group>{props.extra}</Group>
              <Group>
                <Button variant="default" onClick={props.onClose}>{props.onSave ? t("Cancel") : t("Close")}</Button>
                {props.onSave && <Button type="submit" loading={props.busy || saving.isPending}>{props.save ?? t("Save")}</Button>}
              </Group>
            </Group>
          </Stack>
        </Stack>
      </form>
    </Dialog>
  );
}
