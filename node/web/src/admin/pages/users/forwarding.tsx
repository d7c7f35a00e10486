// The forwarding that an administrator sets for a user.

import { Badge, Checkbox, CloseButton, Group, Paper, Stack, TextInput, Title } from "@mantine/core";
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
      {({ forwarding, deleted_recipients }) => (
        <Form
          id={id}
          stored={forwarding ?? { to: [], copy: true }}
          deleted={deleted_recipients ?? {}}
        />
      )}
    </Loaded>
  );
}

interface FormProps {
  id: string;
  stored: Schemas["UserForwarding"];
  /** The former address of each stored recipient whose account was deleted. */
  deleted: Record<string, string>;
}

/**
 * Returns the stored recipients that stand for these former addresses. They are read again, because
 * they change when another account gets such an address.
 */
async function storedRecipients(id: string, former: string[]): Promise<string[]> {
  if (former.length === 0) return [];
  const user = await api("get", "/users/{id}", { at: { id } });
  return Object.entries(user.deleted_recipients ?? {})
    .filter(([, address]) => former.includes(address))
    .map(([recipient]) => recipient);
}

function Form({ id, stored, deleted }: FormProps): ReactElement {
  const [draft, setDraft, isChanged] = useDraft({
    to: stored.to.filter((one) => !(one in deleted)).join(", "),
    deleted: [...new Set(Object.values(deleted))],
    copy: Boolean(stored.copy),
  });
  const typed = lines(draft.to);
  const save = useMutation({
    mutationFn: async () => {
      const to = [...typed, ...(await storedRecipients(id, draft.deleted))];
      return api("put", "/users/{id}/forwarding", { at: { id }, body: { to, copy: draft.copy } });
    },
  });
  const remove = (address: string) =>
    setDraft({ ...draft, deleted: draft.deleted.filter((one) => one !== address) });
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
        {draft.deleted.map((address) => (
          <Group key={address} gap="xs">
            <span className="wrap">{address}</span>
            <Badge color="red" variant="light" size="sm">
              {t("deleted account")}
            </Badge>
            <CloseButton
              aria-label={t("Remove {entry}", { entry: address })}
              onClick={() => remove(address)}
            />
          </Group>
        ))}
        {typed.length + draft.deleted.length > 0 && (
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
