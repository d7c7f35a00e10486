// The forwarding that an administrator sets for a user.

import { Checkbox, Paper, Stack, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { lines } from "../../../shared/format";
import { t } from "../../../shared/language";
import { fieldError, Loaded } from "../../../shared/parts/feedback";
import { useDraft, useSection } from "../../../shared/parts/form";

export function Forwarding({ id }: { id: string }): ReactElement {
  const user = useQuery({
    queryKey: ["users", id],
    queryFn: () => api("get", "/users/{id}", { at: { id } }),
    gcTime: 0,
  });
  return (
    <Loaded query={user}>
      {({ forwarding }) => <Form id={id} stored={forwarding ?? { to: [], copy: true }} />}
    </Loaded>
  );
}

function Form({ id, stored }: { id: string; stored: Schemas["UserForwarding"] }): ReactElement {
  const [draft, setDraft, isChanged] = useDraft({
    to: stored.to.join(", "),
    copy: Boolean(stored.copy),
  });
  const to = lines(draft.to);
  const save = useMutation({
    mutationFn: () =>
      api("put", "/users/{id}/forwarding", { at: { id }, body: { to, copy: draft.copy } }),
  });
  useSection(isChanged, save.mutateAsync);
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Title order={2} size="h4">
          {t("Forwarding")}
        </Title>
        <TextInput
          label={t("Forward all mail to")}
          description={t("Separate addresses with commas. Only administrators can change this.")}
          value={draft.to}
          onChange={(event) => setDraft({ ...draft, to: event.currentTarget.value })}
          error={fieldError(save.error, "to")}
          autoCapitalize="none"
          spellCheck={false}
        />
        {to.length > 0 && (
          <Checkbox
            label={t("Keep a copy in the mailbox")}
            description={t("The user’s out-of-office reply and rules apply only to this copy.")}
            checked={draft.copy}
            onChange={(event) => setDraft({ ...draft, copy: event.currentTarget.checked })}
          />
        )}
      </Stack>
    </Paper>
  );
}
