import { Button, Group, Input, Paper, Stack, Text, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import type { Schemas } from "../api/client";
import { when } from "../format";
import { t } from "../language";
import { certificates } from "../pem";
import { fieldError } from "./feedback";
import { FileButton } from "./file-button";
import { Editor } from "./editor";
import { noProof, type Proof, ProofFields } from "./proof";
import { RemoveButton } from "./remove";

/** Below so many milliseconds an end is near. */
const SOON = 30 * 86_400_000;

/** Until when a certificate is good; stands out when that is soon or over. */
export function GoodUntil({ ends }: { ends?: number | null }) {
  if (!ends) return <>—</>;
  const left = ends - Date.now();
  const text = left < 0 ? t("Expired {time}", { time: when(ends) }) : when(ends);
  return <Text span inherit c={left < 0 ? "red" : left < SOON ? "orange" : undefined}>{text}</Text>;
}

/** A file with a certificate. */
export function CertificateFile(props: { label: string; file: File | null; set: (file: File | null) => void; error?: string }) {
  return (
    <Input.Wrapper label={props.label} description={t("PEM or DER (.pem, .crt, .cer). A private key in the file is not uploaded.")} error={props.error} labelElement="div">
      <Group mt={6} mb={4}>
        <FileButton onChange={props.set} accept=".pem,.crt,.cer,.der" inputProps={{ "aria-label": props.label }}>
          {(button) => <Button {...button} variant="default">{props.file?.name ?? t("Choose a file")}</Button>}
        </FileButton>
      </Group>
    </Input.Wrapper>
  );
}

export interface NewCertificate extends Proof {
  certificate: string;
  label: string;
}

/** Certificates that programs sign on with, one's own or those of a user. */
export function Certificates(props: {
  certificates: Schemas["CertificateView"][];
  /** Asks for the owner's password; `code` says whether there is a second factor. */
  proof?: { code: boolean };
  add: (wanted: NewCertificate) => Promise<unknown>;
  remove: (id: string) => Promise<unknown>;
}) {
  const [adding, setAdding] = useState(false);
  return (
    <Stack gap="xs">
      {props.certificates.length === 0 ? (
        <Text size="sm" c="dimmed">{t("None.")}</Text>
      ) : (
        <Stack gap="xs" role="list" aria-label={t("Certificates")}>
          {props.certificates.map((one) => (
            <Paper key={one.id} withBorder p="sm" role="listitem">
              <Group justify="space-between" wrap="nowrap" align="flex-start">
                <div>
                  <Text fw={600} className="wrap">{one.label || one.subject || t("Unnamed")}</Text>
                  {one.label && one.subject && <Text size="sm" className="wrap">{one.subject}</Text>}
                  <Text size="sm">{t("Valid until:")} <GoodUntil ends={one.ends} /></Text>
                  <Text size="xs" c="dimmed" className="wrap">SHA-256 {one.fingerprint}</Text>
                </div>
                <RemoveButton what={one.label || t("the certificate")} onRemoved={() => undefined} remove={() => props.remove(one.id)}
                  consequence={t("The certificate can no longer be used to sign in, and sessions that used it are closed.")} />
              </Group>
            </Paper>
          ))}
        </Stack>
      )}
      <Group><Button variant="default" onClick={() => setAdding(true)}>{t("Add a certificate")}</Button></Group>
      {adding && <CertificateEditor proof={props.proof} add={props.add} close={() => setAdding(false)} />}
    </Stack>
  );
}

function CertificateEditor(props: { proof?: { code: boolean }; add: (wanted: NewCertificate) => Promise<unknown>; close: () => void }) {
  const queries = useQueryClient();
  const [file, setFile] = useState<File | null>(null);
  const [label, setLabel] = useState("");
  const [proof, setProof] = useState(noProof);
  const add = useMutation({
    mutationFn: async (chosen: File) => props.add({ certificate: await certificates(chosen), label: label.trim(), ...proof, code: proof.code.trim() }),
    onSuccess: async () => {
      props.close();
      await queries.invalidateQueries();
    },
    // a code works once
    onError: () => setProof({ ...proof, code: "" }),
  });
  const [missing, setMissing] = useState(false);
  return (
    <Editor title={t("Add a certificate")} opened onClose={props.close} busy={add.isPending} error={add.error} save={t("Register")}
      onSave={() => (file ? add.mutate(file) : setMissing(true))}>
      <Text size="sm">{t("Anyone who has the private key of this certificate can sign in as this user while the certificate is valid. It may be self-signed.")}</Text>
      <Text size="sm">
        {props.proof
          ? t("The certificate must contain your user name or email address. An administrator can register one that contains neither.")
          : t("The certificate must not identify another user.")}
      </Text>
      <CertificateFile label={t("Certificate")} file={file} set={setFile} error={missing && !file ? t("Choose a certificate file") : undefined} />
      <TextInput label={t("Device or app")} description={t("A name that helps you find the certificate when you need to remove it")} value={label}
        onChange={(e) => setLabel(e.currentTarget.value)} error={fieldError(add.error, "label")} />
      {props.proof && <ProofFields proof={proof} set={setProof} withCode={props.proof.code} error={add.error} />}
    </Editor>
  );
}
