import { Alert, Anchor, Button, Checkbox, Code, Group, Paper, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas, sentence } from "../../shared/api/client";
import { when } from "../../shared/format";
import { said, t } from "../../shared/language";
import { ConfirmButton } from "../../shared/parts/confirm-button";
import { Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";
import { WithElements } from "../parts/with-elements";
import { ExportCertificate } from "./certificate-export";
import { PemDialog, PfxDialog } from "./certificate-import";
import { CompleteDialog, PendingRequest, RequestDialog } from "./certificate-request";

type Tls = Schemas["TlsView"];

export function CertificatePage() {
  // A node loads a new certificate a few seconds after it was installed or ordered.
  const seen = useQuery({ queryKey: ["tls"], queryFn: () => api("get", "/tls"), refetchInterval: 5000 });
  const queries = useQueryClient();
  const rights = useRights();
  const [dialog, setDialog] = useState<"pfx" | "pem" | "request" | "complete" | null>(null);
  const [installed, setInstalled] = useState(false);
  const open = (next: typeof dialog) => { setInstalled(false); setDialog(next); };
  const close = () => setDialog(null);
  const onInstalled = async () => {
    await queries.invalidateQueries();
    setInstalled(true);
    close();
  };
  return (
    <Page title={t("TLS certificate")} about={t("The certificate that every node presents to mail clients and browsers.")}>
      <Loaded query={seen}>
        {(tls) => (
          <Stack gap="lg">
            {installed && tls.given && <Alert color="green" variant="light" role="status" title={t("All nodes will use the certificate within seconds")} />}
            <Shown tls={tls} />
            {tls.request && <PendingRequest request={tls.request} acme={tls.orders.agreed} onComplete={() => open("complete")} />}
            {rights.full && !tls.orders.agreed && <OwnCertificate pending={Boolean(tls.request)} open={open} />}
            {rights.full && <Orders tls={tls} />}
            {tls.misfits.length > 0 && <Misfits tls={tls} />}
            {dialog === "request" && <RequestDialog suggested={suggestedNames(tls)} close={close} />}
          </Stack>
        )}
      </Loaded>
      {dialog === "pfx" && <PfxDialog close={close} onInstalled={onInstalled} />}
      {dialog === "pem" && <PemDialog close={close} onInstalled={onInstalled} />}
      {dialog === "complete" && <CompleteDialog close={close} onInstalled={onInstalled} />}
    </Page>
  );
}

/** The names for a new request: those of the current certificate, and those that it lacks. */
function suggestedNames(tls: Tls): string[] {
  return [...new Set([...tls.names, ...tls.missing, ...(tls.presented && !tls.given ? [tls.presented.node] : [])])];
}

function OwnCertificate({ pending, open }: { pending: boolean; open: (dialog: "pfx" | "pem" | "request") => void }) {
  return (
    <Paper withBorder p="md">
      <Stack>
        <Title order={2} size="h4">{t("Certificate from a public or company CA")}</Title>
        <Text maw={640}>{t("Import a certificate that you already have, or create a signing request to obtain a new one.")}</Text>
        <Group>
          <Button variant="default" onClick={() => open("pfx")}>{t("Import a PFX file")}</Button>
          <Button variant="default" onClick={() => open("pem")}>{t("Upload PEM files")}</Button>
          {!pending && <Button variant="default" onClick={() => open("request")}>{t("Create a signing request (CSR)")}</Button>}
        </Group>
      </Stack>
    </Paper>
  );
}

/** Whether a certificate is being ordered and is not there yet. */
const isAwaited = (tls: Tls) => tls.orders.agreed && !tls.ordered;

function Shown({ tls }: { tls: Tls }) {
  const queries = useQueryClient();
  const rights = useRights();
  const reset = useMutation({ mutationFn: () => api("delete", "/tls"), onSuccess: () => queries.invalidateQueries() });
  const given = tls.ordered ? t("ACME certificate") : t("Uploaded certificate");
  const issuer = tls.issuer || t("(not issued yet)");
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <ProblemAlert error={reset.error} />
        <Title order={2} size="h4">{tls.given ? given : t("Certificate from the built-in certificate authority (CA)")}</Title>
        <Text className="wrap">{tls.ends ? t("Issued by {issuer}, valid until {time}", { issuer, time: when(tls.ends) }) : t("Issued by {issuer}", { issuer })}</Text>
        {tls.given && tls.names.length > 0 && <Text className="wrap">{t("Valid for {names}", { names: tls.names.join(", ") })}</Text>}
        {!tls.given && tls.presented && (
          <Text className="wrap">
            {t("The certificate of node {node} covers {names} and is valid until {time}.", { node: tls.presented.node, names: tls.presented.names.join(", "), time: when(tls.presented.ends) })}
            {" "}{t("The built-in CA renews each node’s certificate automatically.")}
          </Text>
        )}
        <Text size="sm" c="dimmed">{tls.given ? t("SHA-256 fingerprint") : t("SHA-256 fingerprint of the CA certificate")}</Text>
        <Code className="wrap">{tls.fingerprint}</Code>
        <Text size="sm" c="dimmed">
          {t("Key types: {types}. Each client receives the first type that it supports. The built-in CA issues a certificate for any type that you have not provided.", { types: tls.kinds.join(", ") })}
        </Text>
        {tls.warning && <Alert color="red" variant="light" title={said(sentence(tls.warning))} />}
        {tls.missing.length > 0 && (
          <Alert color="yellow" variant="light" title={t("The certificate does not cover all host names")}>
            {t("Clients that connect to {names} will show a certificate warning.", { names: tls.missing.join(", ") })}
          </Alert>
        )}
        <Group>
          <Button component="a" variant="default" href="/api/v1/tls/ca" download="posthouse-ca.pem" h="auto" py={10} styles={{ label: { whiteSpace: "normal", overflow: "visible" } }}>{t("Download the built-in CA certificate")}</Button>
          {rights.full && tls.given && <ExportCertificate />}
          {rights.full && !tls.orders.agreed && (tls.given
            ? <ConfirmButton label={t("Revert to the built-in CA")} loading={reset.isPending} onConfirm={() => reset.mutate()}
              consequence={t("The certificate and its private key will be deleted. Clients that do not trust the built-in CA will show a certificate warning.")} />
            : <Button variant="default" loading={reset.isPending} onClick={() => reset.mutate()}>{t("Issue new certificates")}</Button>)}
        </Group>
        {!tls.given && (
          <Text size="sm" c="dimmed">
            <WithElements text={t("Clients trust this certificate once the CA certificate is installed on their computer. To add host names, use the setting {setting}.")} elements={{ setting: <Code>tls.names</Code> }} />
          </Text>
        )}
      </Stack>
    </Paper>
  );
}

/** Who came to this node and could not connect. */
function Misfits({ tls }: { tls: Tls }) {
  return (
    <Stack gap="xs">
      <Title order={2} size="h4">{t("Recent TLS handshake failures")}</Title>
      <Text size="sm" maw={640}>{t("These clients failed to connect to this node in the last seven days. Unfamiliar IP addresses are usually Internet scanners.")}</Text>
      <Listing label={t("TLS handshake failures")} rows={tls.misfits} rowKey={(one) => one.address}
        columns={[
          { title: t("IP address"), cell: (one) => one.address },
          { title: t("Last attempt"), cell: (one) => when(one.at) },
          { title: t("Reason"), cell: (one) => said(sentence(one.reason)) },
        ]} />
    </Stack>
  );
}

/** Certificates of an authority that gives them by itself. */
function Orders({ tls }: { tls: Tls }) {
  const { orders } = tls;
  const queries = useQueryClient();
  const [directory, setDirectory] = useState(orders.directory);
  const [agreed, setAgreed] = useState(false);
  const put = (name: string, value: unknown) => api("put", "/settings/{name}", { at: { name }, body: { value } });
  const begin = useMutation({
    mutationFn: async () => {
      if (directory.trim() !== orders.directory) await put("tls.acme.directory", directory.trim());
      return put("tls.acme.agreed", true);
    },
    onSuccess: () => { setAgreed(false); return queries.invalidateQueries(); },
  });
  const end = useMutation({ mutationFn: () => put("tls.acme.agreed", false), onSuccess: () => queries.invalidateQueries() });
  return (
    <Paper withBorder p="md">
      <Stack>
        <Title order={2} size="h4">{t("Let’s Encrypt (ACME)")}</Title>
        {orders.agreed ? (
          <>
            <Text className="wrap">
              {isAwaited(tls) ? t("Requesting a certificate from {url}…", { url: orders.directory }) : t("The certificate was obtained from {url} and is renewed automatically.", { url: orders.directory })}
              {orders.terms && <> <Anchor href={orders.terms} target="_blank" rel="noreferrer">{t("Terms of service")}</Anchor></>}
            </Text>
            {orders.left_out.length > 0 && (
              <Text size="sm">{t("Not included: {names}. Public CAs do not issue certificates for internal names.", { names: orders.left_out.join(", ") })}</Text>
            )}
            {orders.problem && (
              <Alert color="yellow" variant="light" title={t("A new certificate could not be obtained")}>
                {said(sentence(orders.problem))} {orders.next ? t("Next attempt: {time}.", { time: when(orders.next) }) : ""}
              </Alert>
            )}
            <ProblemAlert error={end.error} />
            <Group><Button id="tls.acme.agreed" variant="default" loading={end.isPending} onClick={() => end.mutate()}>{t("Disable ACME")}</Button></Group>
          </>
        ) : (
          <>
            <Text maw={640}>
              {t("An ACME CA such as Let’s Encrypt issues a certificate for the nodes’ host names, which is then renewed automatically. The nodes must be reachable from the Internet on port 443, or on port 80 for HTTP-01.")}
            </Text>
            <TextInput id="tls.acme.directory" label={t("ACME directory URL")} value={directory} onChange={(e) => setDirectory(e.currentTarget.value)} maw={640} />
            <Checkbox id="tls.acme.agreed" label={t("I agree to the terms of service of this CA")} checked={agreed} onChange={(e) => setAgreed(e.currentTarget.checked)} />
            <ProblemAlert error={begin.error} />
            <Group><Button disabled={!agreed || !directory.trim()} loading={begin.isPending} onClick={() => begin.mutate()}>{t("Enable ACME")}</Button></Group>
          </>
        )}
      </Stack>
    </Paper>
  );
}
