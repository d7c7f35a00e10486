import { Button, Group, Modal, Stack } from "@mantine/core";
import type { FormEvent, ReactNode } from "react";

import { t } from "../language";
import { useIsPhone } from "./listing";
import { ProblemAlert } from "./feedback";

/** A dialog with a form: saves on Enter, fills the window of a phone. */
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
  children: ReactNode;
}) {
  const phone = useIsPhone();
  const submit = (event: FormEvent) => {
    event.preventDefault();
    // a dialog over this one is outside of it on the page, but not for events
    event.stopPropagation();
    props.onSave?.();
  };
  return (
    <Modal
      opened={props.opened}
      onClose={props.onClose}
      title={props.title}
      size="lg"
      styles={{ title: { fontWeight: 600, fontSize: "var(--mantine-font-size-lg)" } }}
      fullScreen={phone}
      closeButtonProps={{ "aria-label": t("Close") }}
      closeOnClickOutside={!props.onSave && !props.keep}
    >
      <form onSubmit={submit} noValidate>
        <Stack>
          {props.children}
          <ProblemAlert error={props.error} />
          <Group justify="space-between">
            <Group>{props.extra}</Group>
            <Group>
              <Button variant="default" onClick={props.onClose}>{props.onSave ? t("Cancel") : t("Close")}</Button>
              {props.onSave && <Button type="submit" loading={props.busy}>{props.save ?? t("Save")}</Button>}
            </Group>
          </Group>
        </Stack>
      </form>
    </Modal>
  );
}
