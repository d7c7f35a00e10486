// Releases or deletes several held messages.

import { Alert, Button, Group, Text } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { plural, t } from "../../shared/language";
import { Confirm } from "../../shared/parts/feedback";
import { type HeldSelection, subjectOf } from "../../shared/parts/quarantine";

type Held = Schemas["HeldMessageView"];
type Action = "release" | "delete";

interface Outcome {
  action: Action;
  done: Held[];
  failed: { held: Held; reason: string }[];
}

function nameOf(held: Held): string {
  return `${subjectOf(held)} (${held.recipient})`;
}

/** Continues after a failure, so that one infected message does not hold up the others. */
async function applyToAll(action: Action, messages: Held[]): Promise<Outcome> {
  const outcome: Outcome = { action, done: [], failed: [] };
  for (const held of messages) {
    const at = { id: held.id };
    try {
      await (action === "release"
        ? api("post", "/quarantine/{id}/release", { at, body: { skip_virus_scan: false } })
        : api("delete", "/quarantine/{id}", { at }));
      outcome.done.push(held);
    } catch (error) {
      outcome.failed.push({ held, reason: error instanceof Error ? error.message : String(error) });
    }
  }
  return outcome;
}

export function useHeldSelection(): HeldSelection {
  const [ids, setIds] = useState<ReadonlySet<string>>(new Set());
  const isChosen = (held: Held): boolean => ids.has(held.id);
  const choose = (rows: Held[], on: boolean): void =>
    setIds((before) => {
      const after = new Set(before);
      for (const { id } of rows) {
        if (on) after.add(id);
        else after.delete(id);
      }
      return after;
    });
  return {
    choice: { name: nameOf, isChosen, choose },
    // Messages that the search hides are never affected.
    actions: (shown) => (
      <Actions
        selected={shown.filter(isChosen)}
        isListEmpty={shown.length === 0}
        onDone={(done) => choose(done, false)}
      />
    ),
  };
}

function Actions({
  selected,
  isListEmpty,
  onDone,
}: {
  selected: Held[];
  isListEmpty: boolean;
  onDone: (done: Held[]) => void;
}): ReactElement {
  const queries = useQueryClient();
  const [isAsking, setIsAsking] = useState(false);
  const batch = useMutation({
    mutationFn: (action: Action) => applyToAll(action, selected),
    onSuccess: async ({ done }) => {
      setIsAsking(false);
      onDone(done);
      await queries.invalidateQueries({ queryKey: ["quarantine"] });
    },
  });
  const isDisabled = selected.length === 0 || batch.isPending;
  return (
    <>
      {!isListEmpty && (
        <Group gap="xs">
          <Button
            variant="default"
            disabled={isDisabled}
            loading={batch.isPending && batch.variables === "release"}
            onClick={() => batch.mutate("release")}
          >
            {t("Release selected")}
          </Button>
          <Button variant="default" disabled={isDisabled} onClick={() => setIsAsking(true)}>
            {t("Delete selected")}
          </Button>
        </Group>
      )}
      {batch.data && <Result outcome={batch.data} />}
      <Confirm
        opened={isAsking}
        title={plural(selected.length, "Delete {n} held message?", "Delete {n} held messages?")}
        action={t("Delete")}
        busy={batch.isPending}
        error={batch.error}
        onConfirm={() => batch.mutate("delete")}
        onClose={() => setIsAsking(false)}
      >
        <Text>{t("This cannot be undone.")}</Text>
      </Confirm>
    </>
  );
}

function Result({ outcome: { action, done, failed } }: { outcome: Outcome }): ReactElement {
  const counts = { done: done.length, failed: failed.length };
  return (
    <Alert color={failed.length > 0 ? "red" : "green"} variant="light" role="status">
      <Text size="sm">
        {action === "release"
          ? t("Released: {done}. Failed: {failed}.", counts)
          : t("Deleted: {done}. Failed: {failed}.", counts)}
      </Text>
      {failed.map(({ held, reason }) => (
        <Text key={held.id} size="sm" className="wrap">
          <bdi>{nameOf(held)}</bdi>: {reason}
        </Text>
      ))}
    </Alert>
  );
}
