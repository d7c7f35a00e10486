// Settings: names, addresses and signatures.
import "./compose.css";

import { Alert, Button, Group, Paper, SimpleGrid, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";
import { type FormEvent, useRef, useState } from "react";
import type Squire from "squire-rte";

import { Problem } from "../../shared/api/client";
import { t } from "../../shared/language";
import { Page } from "../../shared/parts/page";
import { ownAccount, set } from "../jmap/client";
import { saveForm } from "../jmap/stored";
import { complain, notify } from "../notices";
import { queries } from "../queries";
import { TeamSignatures } from "../team/signature";
import { isAddress, readAddresses, written } from "./addresses";
import { loadSanitiser, textOf } from "./html";
import { readSignature, SignatureField } from "./signature-field";
import { IDENTITIES, type Identity, signatureHtml } from "./writers";
import { useUnsavedWarning } from "../../shared/parts/form";

const reload = () => queries.invalidateQueries({ queryKey: IDENTITIES.queryKey });

export default function IdentitiesPage() {
  const { data: all, error } = useQuery(IDENTITIES);
  // Several forms can be open, so that opening one does not discard the input of another. The empty id is a new identity.
  const [edited, setEdited] = useState<string[]>([]);
  const close = (id: string) => setEdited((ids) => ids.filter((other) => other !== id));
  const edit = (id: string) => void loadSanitiser().then(() => setEdited((ids) => [...ids, id]), complain);
  const remove = (id: string) => set("Identity", { destroy: [id] }).then(reload, complain);
  return (
    <Page title={t("Senders and signatures")} about={t("These are the names and addresses that you send from. Each can have its own signature.")}>
      {error && <Alert color="red">{error.message}</Alert>}
      {all?.map((one) => (
        <Paper key={one.id} withBorder p="md">
          <Stack>
            <Group justify="space-between" align="start">
              <div>
                <Title order={2} size="h5" dir="auto" className="wrap">{one.name}</Title>
                <Text size="sm" c="dimmed" className="wrap">{one.email}</Text>
              </div>
              {!edited.includes(one.id) && (
                <Group gap="xs">
                  {one.mayDelete && <Button variant="default" size="xs" aria-label={t("Remove {name}", { name: written(one) })} onClick={() => void remove(one.id)}>{t("Remove")}</Button>}
                  <Button variant="default" size="xs" aria-label={t("Edit {name}", { name: written(one) })} onClick={() => edit(one.id)}>{t("Edit")}</Button>
                </Group>
              )}
            </Group>
            {edited.includes(one.id)
              ? <Form identity={one} done={() => close(one.id)} />
              : <Text size="sm" className="pre" dir="auto">{one.textSignature || textOf(one.htmlSignature) || t("No signature")}</Text>}
          </Stack>
        </Paper>
      ))}
      {all?.[0] && (edited.includes("")
        ? <Paper withBorder p="md"><Form identity={{ ...all[0], id: "" }} done={() => close("")} /></Paper>
        : <Group><Button variant="default" onClick={() => edit("")}>{t("Add a sender")}</Button></Group>)}
      <TeamSignatures />
    </Page>
  );
}

function Form({ identity: stored, done }: { identity: Identity; done: () => void }) {
  const [identity] = useState(stored);
  const texts: Record<string, string | undefined> = { name: identity.name, replyTo: identity.replyTo?.map(written).join(", "), bcc: identity.bcc?.map(written).join(", ") };
  const squire = useRef<Squire>(null);
  const [isTouched, setTouched] = useState(!identity.id);
  const [changed, setChanged] = useState(false);
  useUnsavedWarning(changed);
  const save = useMutation({
    mutationFn: async (form: FormData) => {
      const people = (name: string) => {
        const all = readAddresses(String(form.get(name)));
        const wrong = all.find(({ email }) => !isAddress(email));
        if (wrong) throw new Problem(400, "invalid", t("“{text}” is not a valid email address. Correct it or remove it.", { text: wrong.email }));
        return all.length > 0 ? all : null;
      };
      // one that was not touched goes on following the company's
      const signature = isTouched && (await readSignature(squire.current!));
      const values = { name: form.get("name"), replyTo: people("replyTo"), bcc: people("bcc"), ...signature };
      // A field that was not edited may have been changed elsewhere.
      const edited = Object.fromEntries(Object.entries(values).filter(([name]) => !(name in texts) || form.get(name) !== (texts[name] ?? "")));
      if (identity.id) await saveForm("Identity", ownAccount(), identity.id, identity, edited);
      else await set("Identity", { create: { it: { ...values, email: String(form.get("email")).trim() } } });
      await reload();
    },
    onSuccess: () => [notify({ text: t("Saved") }), done()],
  });
  const onSubmit = (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault();
    save.mutate(new FormData(event.currentTarget));
  };
  return (
    <form onSubmit={onSubmit} onInput={() => setChanged(true)}>
      <Stack>
        <SimpleGrid cols={{ base: 1, sm: 2 }}>
          <TextInput name="name" label={t("Name|person")} defaultValue={identity.name} dir="auto" maxLength={100} autoFocus />
          <TextInput name="email" label={t("Address")} defaultValue={identity.email} readOnly={!!identity.id} required={!identity.id} />
          <TextInput name="replyTo" label={t("Reply-To")} defaultValue={texts.replyTo} />
          <TextInput name="bcc" label={t("Always Bcc")} defaultValue={texts.bcc} />
        </SimpleGrid>
        <SignatureField html={signatureHtml(identity)} editor={squire} onChange={() => setTouched(true)} />
        {save.error && <Alert color="red">{save.error.message}</Alert>}
        <Group>
          <Button type="submit" loading={save.isPending}>{t("Save")}</Button>
          <Button variant="default" onClick={done}>{t("Cancel")}</Button>
        </Group>
      </Stack>
    </form>
  );
}
