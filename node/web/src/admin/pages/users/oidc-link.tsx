import { Button, Group, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { fieldError } from "../../../shared/parts/feedback";
import { RemoveButton } from "../../../shared/parts/remove";
import { useRights } from "../../../shared/session";

/** The identity provider's user who may sign in to an account. */
export function OidcLink({ user, subject }: { user: Schemas["UserView"]; subject?: string | null }): ReactNode {
  const { full } = useRights();
  const provider = useQuery({ queryKey: ["oidc"], queryFn: () => api("get", "/oidc"), enabled: full });
  const [editing, setEditing] = useState(false);
  if (!provider.data?.configured) return null;
  return (
    <Stack gap="xs">
      <Title order={2} size="h5">{t("OpenID Connect")}</Title>
      <Group justify="space-between">
        <Text size="sm" className="wrap">{subject ? t("Linked to the provider’s user {subject}.", { subject }) : t("Not linked. Users other than administrators are linked at their first sign-in.")}</Text>
        {subject
          ? <RemoveButton what={subject} onRemoved={() => undefined} remove={() => api("delete", "/users/{id}/oidc-link", { at: { id: user.id } })}
              consequence={t("The next user of the provider who has this account’s name will be linked to it, unless it is an administrator’s account.")} />
          : <Button variant="default" onClick={() => setEditing(true)}>{t("Link a user")}</Button>}
      </Group>
      {editing && <LinkEditor id={user.id} claim={provider.data.settings.subject_claim ?? ""} close={() => setEditing(false)} />}
    </Stack>
  );
}

function LinkEditor({ id, claim, close }: { id: string; claim: string; close: () => void }): ReactNode {
  const queries = useQueryClient();
  const [subject, setSubject] = useState("");
  const save = useMutation({
    mutationFn: () => api("put", "/users/{id}/oidc-link", { at: { id }, body: { subject } }),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={t("Link a user")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}>
      <TextInput label={t("Value of the claim {claim}", { claim })} description={t("The value appears under Failed sign-ins after the user has tried to sign in.")} required value={subject}
        onChange={(e) => setSubject(e.currentTarget.value)} error={fieldError(save.error, "subject")} autoCapitalize="none" spellCheck={false} data-autofocus />
    </Editor>
  );
}
