// Shows how much a change would erase for good, and asks before it is made.

import { Stack, Text } from "@mantine/core";
import { useIsFetching, useMutation, useQuery } from "@tanstack/react-query";
import type { ReactElement, ReactNode } from "react";

import type { Schemas } from "../../shared/api/client";
import { plural, t } from "../../shared/language";
import { Confirm, Loaded } from "../../shared/parts/feedback";

export type Erasure = Schemas["ErasurePreview"];

function erasesData(erasure: Erasure | null | undefined): erasure is Erasure {
  if (!erasure) return false;
  return (
    erasure.incomplete ||
    erasure.archived_messages + erasure.recoverable_items + erasure.restore_points > 0
  );
}

function Counts({ erasure }: { erasure: Erasure }): ReactElement {
  const {
    archived_messages: messages,
    recoverable_items: items,
    restore_points: points,
    incomplete,
  } = erasure;
  return (
    <Stack gap="xs">
      {!incomplete && messages + items + points === 0 && (
        <Text>{t("Nothing would be deleted now.")}</Text>
      )}
      {messages > 0 && (
        <Text fw={600}>
          {plural(
            messages,
            "{n} archived message will be permanently deleted.",
            "{n} archived messages will be permanently deleted.",
          )}
        </Text>
      )}
      {items > 0 && <PurgedItems count={items} />}
      {points > 0 && (
        <Text fw={600}>
          {plural(
            points,
            "{n} restore point will be permanently deleted.",
            "{n} restore points will be permanently deleted.",
          )}
        </Text>
      )}
      {incomplete && (
        <Text c="red">{t("Not everything could be counted, so more may be deleted.")}</Text>
      )}
    </Stack>
  );
}

export function PurgedItems({ count }: { count: number }): ReactElement {
  return (
    <Text fw={600}>
      {plural(
        count,
        "{n} recoverable item will be permanently deleted.",
        "{n} recoverable items will be permanently deleted.",
      )}
    </Text>
  );
}

/** The size of a mailbox that is about to be deleted, if it is known. */
export function DeletedMailboxSize({ items }: { items?: number | null }): ReactElement | null {
  if (typeof items !== "number") return null;
  return (
    <Text fw={600}>
      {plural(
        items,
        "{n} item will be permanently deleted.",
        "{n} items will be permanently deleted.",
      )}
    </Text>
  );
}

/** The content of a confirmation dialog. The count is requested each time the dialog opens. */
export function ErasureCount(props: {
  id: string;
  count: () => Promise<Erasure>;
  children: ReactNode;
}): ReactElement {
  const query = useQuery({ queryKey: ["erasure", props.id], queryFn: props.count, gcTime: 0 });
  return (
    <Stack gap="xs">
      <Text>{props.children}</Text>
      <Loaded query={query}>
        {(erasure: Erasure): ReactElement => <Counts erasure={erasure} />}
      </Loaded>
    </Stack>
  );
}

/** Returns whether an `ErasureCount` is still waiting for its count. */
export const useIsCounting = (): boolean => useIsFetching({ queryKey: ["erasure"] }) > 0;

interface ErasureGuard {
  /** Counts, and saves at once or after a confirmation. */
  start: () => void;
  isPending: boolean;
  error: Error | null;
  /** The confirmation, which the caller must render. */
  dialog: ReactNode;
}

/** Lets an editor ask before it saves a change that erases data. `count` returns null if the change cannot. */
export function useErasureGuard(
  count: () => Promise<Erasure | null>,
  save: () => void,
): ErasureGuard {
  const preview = useMutation({
    mutationFn: count,
    onSuccess: (erasure: Erasure | null): void => {
      if (!erasesData(erasure)) save();
    },
  });
  const confirm = (): void => {
    preview.reset();
    save();
  };
  const dialog = erasesData(preview.data) && (
    <Confirm
      opened
      title={t("Delete data permanently?")}
      action={t("Save and delete")}
      onConfirm={confirm}
      onClose={preview.reset}
    >
      <Counts erasure={preview.data} />
    </Confirm>
  );
  return {
    start: (): void => preview.mutate(),
    isPending: preview.isPending,
    error: preview.error,
    dialog,
  };
}
