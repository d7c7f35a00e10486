// The dialogs that install a certificate together with its private key.

import { FileInput, PasswordInput, SimpleGrid, Text } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";

import { api, Problem } from "../../shared/api/client";
import { readText } from "../../shared/file-text";
import { t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";

/** The server has the same limit. A much larger file would exceed the request limit and get a less helpful error. */
const MAX_PFX_BYTES = 256 * 1024;

export interface InstallProps {
  close: () => void;
  onInstalled: () => Promise<unknown>;
}

export function CertificateFileInput(props: { label: string; accept?: string; value: File | null; onChange: (file: File | null) => void }) {
  return <FileInput {...props} placeholder={t("Choose a file")} />;
}

async function readPfx(file: File | null): Promise<string> {
  if (!file) throw new Problem(0, "invalid", t("Choose a PFX file."));
  if (file.size > MAX_PFX_BYTES) throw new Problem(0, "invalid", t("The file is larger than 256 KiB."));
  return btoa(Array.from(new Uint8Array(await file.arrayBuffer()), (byte) => String.fromCharCode(byte)).join(""));
}

export function PfxDialog({ close, onInstalled }: InstallProps) {
  const [file, setFile] = useState<File | null>(null);
  const [password, setPassword] = useState("");
  const install = useMutation({
    mutationFn: async () => api("put", "/tls/pkcs12", { body: { file: await readPfx(file), password } }),
    onSuccess: onInstalled,
  });
  return (
    <Editor title={t("Import a PFX file")} opened onClose={close} busy={install.isPending} error={install.error} save={t("Install certificate")} onSave={() => install.mutate()}>
      <Text size="sm">{t("In Windows, export the certificate with its private key and all certificates in the certification path. The key is stored encrypted and is never shown again.")}</Text>
      <CertificateFileInput label={t("PFX file (.pfx, .p12)")} accept=".pfx,.p12" value={file} onChange={setFile} />
      <PasswordInput label={t("Password of the file")} autoComplete="off" value={password} onChange={(e) => setPassword(e.currentTarget.value)} />
    </Editor>
  );
}

type PemFiles = Partial<Record<"certificate" | "key" | "secondCertificate" | "secondKey", File | null>>;

async function installPem({ certificate, key, secondCertificate, secondKey }: PemFiles) {
  if (!certificate || !key) throw new Problem(0, "invalid", t("Choose the certificate chain and the private key."));
  return api("put", "/tls", {
    body: { certificate: await readText(certificate), key: await readText(key), second_certificate: secondCertificate && await readText(secondCertificate), second_key: secondKey && await readText(secondKey) },
  });
}

export function PemDialog({ close, onInstalled }: InstallProps) {
  const [files, setFiles] = useState<PemFiles>({});
  const install = useMutation({ mutationFn: () => installPem(files), onSuccess: onInstalled });
  const field = (name: keyof PemFiles) => ({ value: files[name] ?? null, onChange: (file: File | null) => setFiles({ ...files, [name]: file }) });
  return (
    <Editor title={t("Upload a certificate from a public or company CA")} opened onClose={close} busy={install.isPending} error={install.error} save={t("Install certificate")} onSave={() => install.mutate()}>
      <Text size="sm">{t("The certificate should cover every node’s host name and every shared name; wildcards are supported. Both files must be in PEM format, and the key must not have a password. The key is stored encrypted and is never shown again.")}</Text>
      <SimpleGrid cols={{ base: 1, xs: 2 }}>
        <CertificateFileInput label={t("Certificate chain")} {...field("certificate")} />
        <CertificateFileInput label={t("Private key")} {...field("key")} />
      </SimpleGrid>
      <Text size="sm" c="dimmed">{t("If you have both an RSA and an ECDSA certificate, upload both, because older clients support only one type.")}</Text>
      <SimpleGrid cols={{ base: 1, xs: 2 }}>
        <CertificateFileInput label={t("Second certificate chain")} {...field("secondCertificate")} />
        <CertificateFileInput label={t("Second private key")} {...field("secondKey")} />
      </SimpleGrid>
    </Editor>
  );
}
