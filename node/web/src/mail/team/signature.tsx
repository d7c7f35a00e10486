// The settings for the signatures that the members of shared mailboxes have in common.
import { Alert, Button, Group, Paper, Stack, Text, Title } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";
import { type ReactElement, type ReactNode, useRef, useState } from "react";
import type Squire from "squire-rte";

import { t } from "../../shared/language";
import { useUnsavedWarning } from "../../shared/parts/form";
import { loadSanitiser, textOf } from "../compose/html";
import { readSignature, SignatureField } from "../compose/signature-field";
import { IDENTITIES, type Signature, signatureHtml } from "../compose/writers";
import { calls, type Got, set } from "../jmap/client";
import { useJmapSession } from "../jmap/session";
import { saveForm } from "../jmap/stored";
import { complain, notify } from "../notices";
import { queries } from "../queries";

const KEY = "team-signature";
const PLACEHOLDERS = "{name}, {title}, {phone}, {department}";

interface TeamSignature extends Signature {
  /** The identities for which the user's own signature takes precedence. */
  overriddenIn: string[];
}

async function load(accountId: string): Promise<TeamSignature> {
  const [inbox, identities] = await calls<
    [Got<Signature>, Got<{ id: string; hasOwnSignature: boolean }>]
  >([
    ["TeamInbox/get", { accountId, ids: null, properties: ["textSignature", "htmlSignature"] }],
    ["Identity/get", { accountId, ids: null, properties: ["hasOwnSignature"] }],
  ]);
  const overriddenIn = identities.list.filter((one) => one.hasOwnSignature).map(({ id }) => id);
  return { ...inbox.list[0], overriddenIn };
}

const reload = (): Promise<unknown> =>
  Promise.all(
    [[KEY], IDENTITIES.queryKey].map((queryKey) => queries.invalidateQueries({ queryKey })),
  );

async function removeOwnSignatures(accountId: string, identityIds: string[]): Promise<void> {
  const patch = { textSignature: null, htmlSignature: null };
  const update = Object.fromEntries(identityIds.map((id) => [id, patch]));
  await set("Identity", { accountId, update });
  await reload();
}

interface FormProps {
  accountId: string;
  signature: Signature;
  done: () => void;
}

function Form({ accountId, signature, done }: FormProps): ReactElement {
  const editor = useRef<Squire>(null);
  const [isChanged, setChanged] = useState(false);
  const [opened] = useState(signature);
  useUnsavedWarning(isChanged);
  const save = useMutation({
    mutationFn: async () => {
      const edited = await readSignature(editor.current!);
      await saveForm("TeamInbox", accountId, "singleton", opened, edited);
      await reload();
      notify({ text: t("Saved") });
    },
    onSuccess: done,
  });
  return (
    <>
      <SignatureField
        html={signatureHtml(signature)}
        editor={editor}
        onChange={() => setChanged(true)}
      />
      <Text size="sm" c="dimmed">
        {t("These placeholders are replaced with the details of the member who writes: {names}", {
          names: PLACEHOLDERS,
        })}
      </Text>
      {save.error && <Alert color="red">{save.error.message}</Alert>}
      <Group>
        <Button loading={save.isPending} onClick={() => save.mutate()}>
          {t("Save")}
        </Button>
        <Button variant="default" onClick={done}>
          {t("Cancel")}
        </Button>
      </Group>
    </>
  );
}

function Card({ accountId, address }: { accountId: string; address: string }): ReactElement {
  const { data, error } = useQuery({
    queryKey: [KEY, accountId],
    queryFn: () => load(accountId),
    staleTime: 0,
  });
  const [isEditing, setEditing] = useState(false);
  const title = t("Team signature of {address}", { address });
  const text = data && (data.textSignature || textOf(data.htmlSignature));
  return (
    <Paper withBorder p="md" component="section" aria-label={title}>
      <Stack>
        <Group justify="space-between" align="start">
          <Title order={2} size="h5" className="wrap">
            {title}
          </Title>
          {data && !isEditing && (
            <Button
              variant="default"
              size="xs"
              aria-label={t("Edit {name}", { name: title })}
              onClick={() => void loadSanitiser().then(() => setEditing(true), complain)}
            >
              {t("Edit")}
            </Button>
          )}
        </Group>
        {error && <Alert color="red">{error.message}</Alert>}
        {data && isEditing && (
          <Form accountId={accountId} signature={data} done={() => setEditing(false)} />
        )}
        {data && !isEditing && (
          <Text size="sm" className="pre" dir="auto">
            {text || t("No signature")}
          </Text>
        )}
        {text && data.overriddenIn.length > 0 && (
          <Group gap="xs">
            <Text size="sm">{t("You use your own signature for this mailbox.")}</Text>
            <Button
              variant="default"
              size="xs"
              onClick={() => void removeOwnSignatures(accountId, data.overriddenIn).catch(complain)}
            >
              {t("Replace it with the team signature")}
            </Button>
          </Group>
        )}
      </Stack>
    </Paper>
  );
}

export function TeamSignatures(): ReactNode {
  return Object.entries(useJmapSession()?.accounts ?? {})
    .filter(([, account]) => account.accountCapabilities["urn:posthouse:jmap"]?.isTeamInbox)
    .map(([id, { name }]) => <Card key={id} accountId={id} address={name} />);
}
