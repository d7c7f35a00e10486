import { Alert, Button, Group, Stack, Text } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { ProblemAlert } from "../../../shared/parts/feedback";

/** Rebuilds the search index of a user's mailbox. */
export function SearchIndex({ id }: { id: string }): ReactElement {
  const rebuild = useMutation({
    mutationFn: () => api("post", "/users/{id}/search-index/rebuild", { at: { id } }),
  });
  const { nodes = [], failed = [] } = rebuild.data ?? {};
  return (
    <Stack gap="xs">
      <Text size="sm">
        {t("Rebuild the search index if searches miss messages. The mailbox stays available.")}
      </Text>
      <ProblemAlert error={rebuild.error} />
      {nodes.length > 0 && (
        <Alert color="green" variant="light" role="status">
          {t("The search index is being rebuilt on {nodes}.", { nodes: nodes.join(", ") })}
        </Alert>
      )}
      {failed.length > 0 && (
        <Alert color="yellow" variant="light">
          {t("The index is not being rebuilt on {nodes}. Check these nodes and try again.", {
            nodes: failed.join(", "),
          })}
        </Alert>
      )}
      <Group>
        <Button variant="default" loading={rebuild.isPending} onClick={() => rebuild.mutate()}>
          {t("Rebuild search index")}
        </Button>
      </Group>
    </Stack>
  );
}
