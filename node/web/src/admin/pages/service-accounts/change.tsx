import { Text } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { Editor } from "../../../shared/parts/editor";
import { RemoveButton } from "../../../shared/parts/remove";
import { useRights } from "../../../shared/session";
import { isComplete, LimitFields, limits, limitsInput } from "./limits";

/** Changes what a service account may, or takes it back. */
export function ChangeServiceAccount({ before, close }: { before: Schemas["ProxyView"]; close: () => void }) {
  const queries = useQueryClient();
  const readOnly = !useRights().full;
  const [form, setForm] = useState(limits(before));
  const [tried, setTried] = useState(false);
  const at = { id: before.id };
  const save = useMutation({
    mutationFn: () => api("put", "/proxies/{id}", { at, body: limitsInput(form) }),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={before.kind === "group" ? `Members of ${before.name}` : before.name} opened onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => (isComplete(form) ? save.mutate() : setTried(true))}
      extra={!readOnly && (
        <RemoveButton label="Withdraw" what={`the right of ${before.name}`} onRemoved={close} remove={() => api("delete", "/proxies/{id}", { at })}
          consequence="It can no longer act as others, and what it has open ends within seconds. The account itself stays, with its own mailbox and passwords." />
      )}>
      <LimitFields form={form} set={setForm} readOnly={readOnly} tried={tried} error={save.error} />
      {!readOnly && <Text size="sm" c="dimmed" mt="md">A password that was generated with the account is for what was chosen then. For more, make another one on the page Users, under Sign-on.</Text>}
    </Editor>
  );
}
