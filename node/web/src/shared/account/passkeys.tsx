import { Button, Group, Paper, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { api, type Schemas } from "../api/client";
import { when } from "../format";
import { t } from "../language";
import { Editor } from "../parts/editor";
import { fieldError } from "../parts/feedback";
import { noProof, ProofFields } from "../parts/proof";
import { RemoveButton } from "../parts/remove";
import { canUsePasskeys, registerPasskey } from "../passkey";
import type { WhoAmI } from "../session";
import { useSignInMethods } from "./sign-in-methods";

/** The passkeys of the signed-in user, or those of a user whom an administrator manages. */
export function PasskeyList({ passkeys, remove }: { passkeys: Schemas["PasskeyView"][]; remove: (id: string) => Promise<unknown> }): ReactNode {
  if (passkeys.length === 0) return <Text size="sm" c="dimmed">{t("No passkeys are registered.")}</Text>;
  return (
    <Stack gap="xs" role="list" aria-label={t("Passkeys")}>
      {passkeys.map((passkey) => (
        <Paper key={passkey.id} withBorder p="sm" role="listitem">
          <Group justify="space-between" wrap="nowrap">
            <div>
              <Text fw={600} className="wrap">{passkey.name}</Text>
              <Text size="sm" c="dimmed" className="wrap">{passkey.host}; {t("created {time}", { time: when(passkey.created) })}</Text>
            </div>
            <RemoveButton what={passkey.name} onRemoved={() => undefined} remove={() => remove(passkey.id)}
              consequence={t("The passkey will stop working, and the sessions that were started with it will end.")} />
          </Group>
        </Paper>
      ))}
    </Stack>
  );
}

export function OwnPasskeys({ session, state }: { session: WhoAmI; state: Schemas["CredentialsView"] }): ReactNode {
  const host = useSignInMethods().passkey_host;
  const [adding, setAdding] = useState(false);
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Title order={2} size="h4">{t("Passkeys")}</Title>
        <Text size="sm">{t("A passkey signs you in with your fingerprint, face or PIN. It counts as two-factor authentication.")}</Text>
        <PasskeyList passkeys={state.passkeys ?? []} remove={(id) => api("delete", "/session/passkeys/{id}", { at: { id } })} />
        {canUsePasskeys(host)
          ? <Group><Button variant="default" onClick={() => setAdding(true)}>{t("Add a passkey")}</Button></Group>
          : host && <Text size="sm" c="dimmed" className="wrap">{t("To add a passkey, open this page at {host}.", { host })}</Text>}
      </Stack>
      {adding && <PasskeyEditor session={session} withCode={state.totp} close={() => setAdding(false)} />}
    </Paper>
  );
}

function PasskeyEditor({ session, withCode, close }: { session: WhoAmI; withCode: boolean; close: () => void }): ReactNode {
  const queries = useQueryClient();
  const [name, setName] = useState("");
  const [proof, setProof] = useState(noProof);
  const add = useMutation({
    // The name has a default, because an invalid one would be rejected only after the device has stored the passkey.
    mutationFn: () => registerPasskey(name.trim() || t("Passkey"), session, { ...proof, code: proof.code.trim() }),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
    onError: () => setProof({ ...proof, code: "" }),
  });
  return (
    <Editor title={t("Add a passkey")} opened onClose={close} busy={add.isPending} error={add.error} save={t("Continue")} onSave={() => add.mutate()}>
      <TextInput label={t("Device or app")} maxLength={64} value={name} onChange={(e) => setName(e.currentTarget.value)} error={fieldError(add.error, "name")} data-autofocus />
      <ProofFields proof={proof} set={setProof} withCode={withCode} error={add.error} />
    </Editor>
  );
}
