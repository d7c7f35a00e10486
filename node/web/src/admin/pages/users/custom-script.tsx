import { Alert, Button, Code, Group, Stack, Text } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";

import { Base } from "../../../shared/api/base";
import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { ProblemAlert } from "../../../shared/parts/feedback";

/** Shows a user's active custom Sieve script, and lets the administrator deactivate it. Without `userId`, it is the script of the signed-in user. */
export function CustomScript({ userId, view }: { userId?: string; view: Schemas["UserRulesView"] }) {
  const queries = useQueryClient();
  const deactivate = useMutation({
    // Users have no operation for this, but storing their rules activates those instead.
    mutationFn: async () => void (await (userId ? api("post", "/users/{id}/rules/deactivate-script", { at: { id: userId } }) : api("put", "/session/rules", { body: view.rules, base: new Base(view, { part: "rules" }) }))),
    onSuccess: () => queries.invalidateQueries(),
  });
  if (!view.by_hand) return null;
  return (
    <Alert color="yellow" variant="light" title={t("The custom Sieve script {name} is active", { name: view.by_hand })}>
      <Stack gap="xs">
        <Text size="sm">{t("The script runs instead of the settings below. Changing them also deactivates it. It remains stored.")}</Text>
        <Code block className="wrap">{view.text}</Code>
        <ProblemAlert error={deactivate.error} />
        <Group>
          <Button variant="default" loading={deactivate.isPending} onClick={() => deactivate.mutate()}>{t("Deactivate script")}</Button>
        </Group>
      </Stack>
    </Alert>
  );
}
