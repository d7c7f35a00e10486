import { Text } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { useBase } from "../../../shared/api/base";
import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { RemoveButton } from "../../../shared/parts/remove";
import { useRights } from "../../../shared/session";
import { isComplete, LimitFields, limits, limitsInput } from "./limits";

/** Changes what a service account may, or takes it back. */
export function ChangeServiceAccount({ before, close }: { before: Schemas["ProxyView"]; close: () => void }) {
  const base = useBase(before, { listedBy: "id" });
  const queries = useQueryClient();
  const readOnly = !useRights().full;
  const [form, setForm] = useState(limits(before));
  const [tried, setTried] = useState(false);
  const at = { id: before.id };
  const save = useMutation({
    mutationFn: () => api("put", "/proxies/{id}", { at, body: limitsInput(form), base }),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={before.kind === "group" ? t("Members of {name}", { name: before.name }) : before.name} opened onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => (isComplete(form) ? save.mutate() : setTried(true))}
      extra={!readOnly && (
        <RemoveButton label={t("Revoke")} what={t("the impersonation right of {name}", { name: before.name })} onRemoved={close} remove={() => api("delete", "/proxies/{id}", { at })}
          consequence={t("The account will no longer be able to impersonate users, and its impersonated sessions end within seconds. The account, its mailbox and its passwords are not deleted.")} />
      )}>
      <LimitFields form={form} set={setForm} readOnly={readOnly} tried={tried} error={save.error} />
      {!readOnly && <Text size="sm" c="dimmed" mt="md">{t("The password generated with the account is valid only for the services selected at that time. For other services, create a new app password on the user’s Sign-in tab under Accounts › Users.")}</Text>}
    </Editor>
  );
}
