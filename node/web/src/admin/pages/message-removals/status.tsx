import { Alert, Button, Group, Stack, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient, type UseQueryResult } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { plural, said, t } from "../../../shared/language";
import { ProblemAlert } from "../../../shared/parts/feedback";
import { useRights } from "../../../shared/session";

export type Removal = Schemas["MessageRemovalView"];

export const REMOVALS_KEY = ["message-removals"];
const POLL_INTERVAL_MS = 1000;

const isRunning = (removal: Removal): boolean =>
  removal.state === "removing" || removal.state === "restoring";
export const isUndone = (removal: Removal): boolean =>
  removal.state === "restoring" || removal.state === "restored";

/** Loads the removals, and keeps them current while one is running. */
export function useRemovals(): UseQueryResult<Removal[]> {
  return useQuery({
    queryKey: REMOVALS_KEY,
    queryFn: () => api("get", "/message-removals"),
    refetchInterval: (query) => (query.state.data?.some(isRunning) ? POLL_INTERVAL_MS : false),
    enabled: useRights().read,
  });
}

export function summary({ state, removed, restored }: Removal): string {
  switch (state) {
    case "removing":
      return plural(
        removed,
        "Removing. {n} copy has been removed so far.",
        "Removing. {n} copies have been removed so far.",
      );
    case "removed":
      return plural(removed, "{n} copy has been removed.", "{n} copies have been removed.");
    case "restoring":
      return t("Undoing. Copies restored so far: {restored} of {removed}.", { restored, removed });
    case "restored":
      return t("Undone. Copies restored: {restored} of {removed}.", { restored, removed });
  }
}

/** Shows the progress of a removal, and offers to undo it. */
export function RemovalStatus({ removal }: { removal: Removal }): ReactElement {
  const queries = useQueryClient();
  const rights = useRights();
  const undo = useMutation({
    mutationFn: () => api("post", "/message-removals/{id}/undo", { at: { id: removal.id } }),
    onSuccess: () =>
      Promise.all(
        [REMOVALS_KEY, ["senders"]].map((queryKey) => queries.invalidateQueries({ queryKey })),
      ),
  });
  return (
    <Alert
      color={isRunning(removal) ? "yellow" : "green"}
      variant="light"
      role="status"
      title={summary(removal)}
    >
      <Stack gap="xs">
        {removal.waiting_for.length > 0 && (
          <Text size="sm">
            {t("The rest follows automatically.")} {removal.waiting_for.map(said).join(" ")}
          </Text>
        )}
        {removal.state === "restored" && removal.restored < removal.removed && (
          <Text size="sm">{t("The other copies are not in recoverable items.")}</Text>
        )}
        {removal.blocked.length > 0 && !isUndone(removal) && (
          <Text size="sm" className="wrap">
            {t("Added to the block list: {senders}", { senders: removal.blocked.join(", ") })}
          </Text>
        )}
        <Text size="sm">
          {t("Requested by {name}, {time}", {
            name: said(removal.by),
            time: when(removal.requested),
          })}
        </Text>
        <ProblemAlert error={undo.error} />
        {rights.full && !isUndone(removal) && (
          <Group>
            <Button variant="default" loading={undo.isPending} onClick={() => undo.mutate()}>
              {t("Undo the removal")}
            </Button>
          </Group>
        )}
      </Stack>
    </Alert>
  );
}

/** Shows the removal that covers a tracked message, if there is one. */
export function RemovalOf({ messageId }: { messageId: string }): ReactElement | null {
  const removal = useRemovals().data?.find((one) =>
    one.messages.some((message) => message.id === messageId),
  );
  return removal ? <RemovalStatus removal={removal} /> : null;
}
