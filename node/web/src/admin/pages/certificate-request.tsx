// Creates a certificate signing request (CSR), shows it, and installs the certificate that the CA issues for it.

import { Button, CopyButton, Group, NativeSelect, Paper, SimpleGrid, Stack, Text, Textarea, TextInput, Title } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type ChangeEvent, useState } from "react";

import { api, Problem, type Schemas } from "../../shared/api/client";
import { readText } from "../../shared/file-text";
import { lines, saveText, when } from "../../shared/format";
import { t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { RemoveButton } from "../../shared/parts/remove";
import { certificates } from "../../shared/pem";
import { useRights } from "../../shared/session";
import { CertificateFileInput, type InstallProps } from "./certificate-import";

const KEY_TYPES: Record<Schemas["TlsKeyType"], string> = { rsa2048: "RSA 2048", rsa4096: "RSA 4096", ecdsa: "ECDSA P-256" };

export function RequestDialog({ suggested, close }: { suggested: string[]; close: () => void }) {
  const queries = useQueryClient();
  const [form, setForm] = useState({ names: suggested.join("\n"), key_type: "rsa2048" as Schemas["TlsKeyType"], organization: "", locality: "", state: "", country: "" });
  const create = useMutation({
    mutationFn: () => api("post", "/tls/request", { body: { ...form, names: lines(form.names) } }),
    onSuccess: async () => {
      await queries.invalidateQueries({ queryKey: ["tls"] });
      close();
    },
  });
  const field = (name: keyof typeof form) => ({
    value: form[name],
    onChange: (event: ChangeEvent<HTMLInputElement | HTMLTextAreaElement | HTMLSelectElement>) => setForm({ ...form, [name]: event.currentTarget.value }),
    error: create.error instanceof Problem && create.error.field === name,
  });
  return (
    <Editor title={t("Create a signing request (CSR)")} opened onClose={close} busy={create.isPending} error={create.error} save={t("Create request")} onSave={() => create.mutate()}>
      <Text size="sm">{t("The private key is created on the server and stored encrypted. The current certificate stays in use until you complete the request.")}</Text>
      <Textarea label={t("Host names")} description={t("One per line. Include every name that clients use; wildcards such as *.example.com are allowed. The first name is the common name.")}
        required autosize minRows={2} autoCapitalize="none" spellCheck={false} data-autofocus {...field("names")} />
      <NativeSelect label={t("Key type")} data={Object.entries(KEY_TYPES).map(([value, label]) => ({ value, label }))} {...field("key_type")} />
      <Text size="sm" c="dimmed">{t("Fill in the following fields only if your CA requires them.")}</Text>
      <SimpleGrid cols={{ base: 1, xs: 2 }}>
        <TextInput label={t("Organisation|certificate")} {...field("organization")} />
        <TextInput label={t("City|certificate")} {...field("locality")} />
        <TextInput label={t("State or province|certificate")} {...field("state")} />
        <TextInput label={t("Country code (two letters)")} maxLength={2} {...field("country")} />
      </SimpleGrid>
    </Editor>
  );
}

export function PendingRequest({ request, acme, onComplete }: { request: Schemas["SigningRequestView"]; acme: boolean; onComplete: () => void }) {
  const rights = useRights();
  return (
    <Paper withBorder p="md" component="section" aria-label={t("Pending signing request")}>
      <Stack gap="xs">
        <Title order={2} size="h4">{t("Pending signing request")}</Title>
        <Text className="wrap">{t("Created {time} for {names}, with an {type} key", { time: when(request.created), names: request.names.join(", "), type: KEY_TYPES[request.key_type] })}</Text>
        <Text size="sm" c="dimmed">
          {t("Submit the request to your CA, and complete it here when you have the certificate.")} {acme && t("To complete the request, disable ACME first.")}
        </Text>
        <Textarea aria-label={t("Request in PEM format")} value={request.pem} readOnly rows={5} maw={640} styles={{ input: { fontFamily: "var(--mantine-font-family-monospace)" } }} />
        <Group>
          {rights.full && <Button disabled={acme} onClick={onComplete}>{t("Complete the request")}</Button>}
          <Button variant="default" onClick={() => saveText(`${request.names[0].replace("*", "wildcard")}.csr`, request.pem)}>{t("Save as a file")}</Button>
          <CopyButton value={request.pem}>
            {({ copied, copy }) => <Button variant="default" onClick={copy} aria-live="polite">{copied ? t("Copied") : t("Copy")}</Button>}
          </CopyButton>
          {rights.full && (
            <RemoveButton label={t("Delete")} what={t("the signing request")} remove={() => api("delete", "/tls/request")} onRemoved={() => undefined}
              consequence={t("Its private key is deleted too, so a certificate that was issued for this request can no longer be installed.")} />
          )}
        </Group>
      </Stack>
    </Paper>
  );
}

/** Reads certificates or a PKCS #7 bundle as PEM. The server recognises a bundle by its content. */
async function readIssued(file: File): Promise<string> {
  const bundle = /-----BEGIN PKCS7-----[^-]+-----END PKCS7-----/.exec(await readText(file));
  return bundle ? `${bundle[0]}\n` : certificates(file);
}

export function CompleteDialog({ close, onInstalled }: InstallProps) {
  const [issued, setIssued] = useState<File | null>(null);
  const [chain, setChain] = useState<File | null>(null);
  const install = useMutation({
    mutationFn: async () => {
      if (!issued) throw new Problem(0, "invalid", t("Choose a certificate file"));
      const certificate = (await readIssued(issued)) + (chain ? await readIssued(chain) : "");
      return api("put", "/tls/request/certificate", { body: { certificate } });
    },
    onSuccess: onInstalled,
  });
  return (
    <Editor title={t("Complete the request")} opened onClose={close} busy={install.isPending} error={install.error} save={t("Install certificate")} onSave={() => install.mutate()}>
      <Text size="sm">{t("Choose the files that you received from the CA (.cer, .crt, .pem or .p7b). No private key is needed.")}</Text>
      <CertificateFileInput label={t("Issued certificate")} value={issued} onChange={setIssued} />
      <CertificateFileInput label={t("Intermediate certificates, if they are in a separate file")} value={chain} onChange={setChain} />
    </Editor>
  );
}
