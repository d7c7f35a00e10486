import { Alert, Anchor, Button, Checkbox, Code, FileButton, Group, Paper, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas, sentence } from "../../shared/api/client";
import { when } from "../../shared/format";
import { Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";

type Tls = Schemas["TlsView"];

export function CertificatePage() {
  const seen = useQuery({
    queryKey: ["tls"],
    queryFn: () => api("get", "/tls"),
    refetchInterval: (query) => query.state.data && isAwaited(query.state.data) ? 5000 : false,
  });
  const rights = useRights();
  return (
    <Page title="TLS certificate" about="The certificate that every node presents to mail clients and browsers.">
      <Loaded query={seen}>
        {(tls) => (
          <Stack gap="lg">
            <Shown tls={tls} />
            {tls.misfits.length > 0 && <Misfits tls={tls} />}
            {rights.full && <Orders tls={tls} />}
            {rights.full && !tls.orders.agreed && <Give />}
          </Stack>
        )}
      </Loaded>
    </Page>
  );
}

/** Whether a certificate is being ordered and is not there yet. */
const isAwaited = (tls: Tls) => tls.orders.agreed && !tls.ordered;

function Shown({ tls }: { tls: Tls }) {
  const queries = useQueryClient();
  const rights = useRights();
  const reset = useMutation({ mutationFn: () => api("delete", "/tls"), onSuccess: () => queries.invalidateQueries() });
  const given = tls.ordered ? "ACME certificate" : "Uploaded certificate";
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <ProblemAlert error={reset.error} />
        <Title order={2} size="h4">{tls.given ? given : "Certificate from the built-in certificate authority (CA)"}</Title>
        <Text className="wrap">Issued by {tls.issuer || "(not issued yet)"}{tls.ends ? `, valid until ${when(tls.ends)}` : ""}</Text>
        {tls.names.length > 0 && <Text className="wrap">Valid for {tls.names.join(", ")}{tls.given ? "" : " and each node’s host name"}</Text>}
        <Text size="sm" c="dimmed">SHA-256 fingerprint</Text>
        <Code className="wrap">{tls.fingerprint}</Code>
        <Text size="sm" c="dimmed">
          Key types: {tls.kinds.join(", ")}. Each client receives the first type that it supports. The built-in CA issues a certificate for any type that you have not provided.
        </Text>
        {tls.warning && <Alert color="red" variant="light" title={sentence(tls.warning)} />}
        {tls.missing.length > 0 && (
          <Alert color="yellow" variant="light" title="The certificate does not cover all host names">
            Clients that connect to {tls.missing.join(", ")} will show a certificate warning.
          </Alert>
        )}
        <Group>
          <Button component="a" variant="default" href="/api/v1/tls/authority" download="posthouse-ca.pem">Download the built-in CA certificate</Button>
          {tls.given && rights.full && !tls.orders.agreed && <Button variant="default" loading={reset.isPending} onClick={() => reset.mutate()}>Revert to the built-in CA</Button>}
        </Group>
        {!tls.given && (
          <Text size="sm" c="dimmed">
            Clients trust this certificate once the CA certificate is installed on their computer. To add host names, use the setting <Code>tls.names</Code>.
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
      <Title order={2} size="h4">Recent TLS handshake failures</Title>
      <Text size="sm" maw={640}>These clients failed to connect to this node in the last seven days. Unfamiliar IP addresses are usually Internet scanners.</Text>
      <Listing label="TLS handshake failures" rows={tls.misfits} rowKey={(one) => one.address}
        columns={[
          { title: "IP address", cell: (one) => one.address },
          { title: "Last attempt", cell: (one) => when(one.at) },
          { title: "Reason", cell: (one) => sentence(one.reason) },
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
        <Title order={2} size="h4">Let’s Encrypt (ACME)</Title>
        {orders.agreed ? (
          <>
            <Text className="wrap">
              {isAwaited(tls) ? `Requesting a certificate from ${orders.directory}…` : `The certificate was obtained from ${orders.directory} and is renewed automatically.`}
              {orders.terms && <> <Anchor href={orders.terms} target="_blank" rel="noreferrer">Terms of service</Anchor></>}
            </Text>
            {orders.left_out.length > 0 && (
              <Text size="sm">Not included: {orders.left_out.join(", ")}. Public CAs do not issue certificates for internal names.</Text>
            )}
            {orders.problem && (
              <Alert color="yellow" variant="light" title="A new certificate could not be obtained">
                {sentence(orders.problem)}{orders.next ? ` Next attempt: ${when(orders.next)}.` : ""}
              </Alert>
            )}
            <ProblemAlert error={end.error} />
            <Group><Button variant="default" loading={end.isPending} onClick={() => end.mutate()}>Disable ACME</Button></Group>
          </>
        ) : (
          <>
            <Text maw={640}>
              An ACME CA such as Let’s Encrypt issues a certificate for the nodes’ host names, which is then renewed automatically.
              The nodes must be reachable from the Internet on port 443.
            </Text>
            <TextInput label="ACME directory URL" value={directory} onChange={(e) => setDirectory(e.currentTarget.value)} maw={640} />
            <Checkbox label="I agree to the terms of service of this CA" checked={agreed} onChange={(e) => setAgreed(e.currentTarget.checked)} />
            <ProblemAlert error={begin.error} />
            <Group><Button disabled={!agreed || !directory.trim()} loading={begin.isPending} onClick={() => begin.mutate()}>Enable ACME</Button></Group>
          </>
        )}
      </Stack>
    </Paper>
  );
}

type Files = { certificate: File | null; key: File | null };

function Give() {
  const queries = useQueryClient();
  const [first, setFirst] = useState<Files>({ certificate: null, key: null });
  const [second, setSecond] = useState<Files>({ certificate: null, key: null });
  const give = useMutation({
    mutationFn: async () => api("put", "/tls", {
      body: {
        certificate: (await first.certificate?.text()) ?? "",
        key: (await first.key?.text()) ?? "",
        second_certificate: await second.certificate?.text(),
        second_key: await second.key?.text(),
      },
    }),
    onSuccess: () => {
      setFirst({ certificate: null, key: null });
      setSecond({ certificate: null, key: null });
      return queries.invalidateQueries();
    },
  });
  return (
    <Paper withBorder p="md">
      <Stack>
        <Title order={2} size="h4">Upload a certificate from a public or company CA</Title>
        <Text>The certificate should cover every node’s host name and every shared name; wildcards are supported. Both files must be in PEM format, and the key must not have a password. The key is stored encrypted and is never shown again.</Text>
        <ProblemAlert error={give.error} />
        {give.isSuccess && <Alert color="green" variant="light" role="status" title="All nodes will use the certificate within seconds" />}
        <Choose files={first} set={setFirst} label="" />
        <Text size="sm" c="dimmed">If you have both an RSA and an ECDSA certificate, upload both, because older clients support only one type.</Text>
        <Choose files={second} set={setSecond} label="Second " />
        <Group>
          <Button disabled={!first.certificate || !first.key} loading={give.isPending} onClick={() => give.mutate()}>Install certificate</Button>
        </Group>
      </Stack>
    </Paper>
  );
}

function Choose({ files, set, label }: { files: Files; set: (files: Files) => void; label: string }) {
  const named = (text: string) => label ? `${label}${text.toLowerCase()}` : text;
  return (
    <Group>
      <FileButton onChange={(certificate) => set({ ...files, certificate })} inputProps={{ "aria-label": named("Certificate file") }}>
        {(props) => <Button {...props} variant="default">{files.certificate?.name ?? named("Certificate chain")}</Button>}
      </FileButton>
      <FileButton onChange={(key) => set({ ...files, key })} inputProps={{ "aria-label": named("Key file") }}>
        {(props) => <Button {...props} variant="default">{files.key?.name ?? named("Private key")}</Button>}
      </FileButton>
    </Group>
  );
}
