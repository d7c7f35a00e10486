import { Button, Group, Modal, Stack } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { t } from "../../../shared/language";
import { ProblemAlert } from "../../../shared/parts/feedback";
import { useFocusBack } from "../../shell/focus";
import { ask } from "../asking";

export const close = () => ask(undefined);

export function Dialog({ title, size, children }: { title: string; size?: string; children: ReactNode }) {
  useFocusBack();
  return <Modal opened onClose={close} title={title} size={size} closeButtonProps={{ "aria-label": t("Close") }} style={{ overflowWrap: "anywhere" }}>{children}</Modal>;
}

interface Props {
  title: string;
  action: string;
  /** It cannot be undone: Enter alone does not do it. */
  isGrave?: boolean;
  size?: string;
  run: () => unknown;
  children: ReactNode;
}

/** Closes when `run` has worked, or shows why it has not. */
export function Form({ title, action, isGrave, size, run, children }: Props) {
  const work = useMutation({ mutationFn: async () => run(), onSuccess: close, networkMode: "always" });
  return (
    <Dialog title={title} size={size}>
      <form onSubmit={(event) => { event.preventDefault(); work.mutate(); }}>
        <Stack>
          {children}
          <ProblemAlert error={work.error} />
          <Group justify="flex-end">
            <Button variant="default" onClick={close} data-autofocus={isGrave}>{t("Cancel")}</Button>
            <Button type="submit" color={isGrave ? "red" : undefined} loading={work.isPending}>{action}</Button>
          </Group>
        </Stack>
      </form>
    </Dialog>
  );
}
