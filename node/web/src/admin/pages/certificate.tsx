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
    <Page title="Certificate" about="What mail programs and browsers are shown by every node.">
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
  const given = tls.ordered ? "Ordered from an authority" : "Given by an administrator";
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <ProblemAlert error={reset.error} />
        <Title order={2} size="h4">{tls.given ? given : "Made by the domain’s own authority"}</Title>
        <Text className="wrap">Issued by {tls.issuer || "nobody yet"}{tls.ends ? `, good until ${when(tls.ends)}` : ""}</Text>
        {tls.names.length > 0 && <Text className="wrap">Good for {tls.names.join(", ")}{tls.given ? "" : " and each node’s own name"}</Text>}
        <Text size="sm" c="dimmed">SHA-256</Text>
        <Code className="wrap">{tls.fingerprint}</Code>
        <Text size="sm" c="dimmed">
          Keys: {tls.kinds.join(", ")}. Each client is shown the first that it can use; what was not given is made by the domain’s own authority.
        </Text>
        {tls.warning && <Alert color="red" variant="light" title={sentence(tls.warning)} />}
        {tls.missing.length > 0 && (
          <Alert color="yellow" variant="light" title="Some names are missing">
            Clients that ask for {tls.missing.join(", ")} are warned.
          </Alert>
        )}
        <Group>
          <Button component="a" variant="default" href="/api/v1/tls/authority" download="posthouse-ca.pem">Download the domain’s authority</Button>
          {tls.given && rights.full && !tls.orders.agreed && <Button variant="default" loading={reset.isPending} onClick={() => reset.mutate()}>Use own certificates again</Button>}
        </Group>
        {!tls.given && (
          <Text size="sm" c="dimmed">
            Programs trust it once the authority is installed on the computer. Further names are in the setting <Code>tls.names</Code>.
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
      <Title order={2} size="h4">Clients that could not connect lately</Title>
      <Text size="sm" maw={640}>To this node, in the last seven days. Addresses that you do not know are mostly programs that search the Internet.</Text>
      <Listing label="Clients that could not connect" rows={tls.misfits} rowKey={(one) => one.address}
        columns={[
          { title: "From", cell: (one) => one.address },
          { title: "Last", cell: (one) => when(one.at) },
          { title: "Because", cell: (one) => sentence(one.reason) },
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
        <Title order={2} size="h4">Order it by itself</Title>
        {orders.agreed ? (
          <>
            <Text className="wrap">
              {isAwaited(tls) ? `Being ordered from ${orders.directory}…` : `Ordered from ${orders.directory}, and renewed in time.`}
              {orders.terms && <> <Anchor href={orders.terms} target="_blank" rel="noreferrer">Terms of service</Anchor></>}
            </Text>
            {orders.left_out.length > 0 && (
              <Text size="sm">Without {orders.left_out.join(", ")}: no public authority certifies internal names.</Text>
            )}
            {orders.problem && (
              <Alert color="yellow" variant="light" title="There is no new certificate">
                {sentence(orders.problem)}{orders.next ? ` It is tried again ${when(orders.next)}.` : ""}
              </Alert>
            )}
            <ProblemAlert error={end.error} />
            <Group><Button variant="default" loading={end.isPending} onClick={() => end.mutate()}>Order no more</Button></Group>
          </>
        ) : (
          <>
            <Text maw={640}>
              For nodes that the Internet reaches at port 443: an authority such as Let’s Encrypt gives a certificate for the names of the nodes, and it is
              renewed without you (ACME).
            </Text>
            <TextInput label="Directory URL of the authority" value={directory} onChange={(e) => setDirectory(e.currentTarget.value)} maw={640} />
            <Checkbox label="I agree to the terms of service of this authority" checked={agreed} onChange={(e) => setAgreed(e.currentTarget.checked)} />
            <ProblemAlert error={begin.error} />
            <Group><Button disabled={!agreed || !directory.trim()} loading={begin.isPending} onClick={() => begin.mutate()}>Order certificates</Button></Group>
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
        <Title order={2} size="h4">Use one of a public or company authority</Title>
        <Text>It should name every node and each shared name; a wildcard will do. Both files are PEM, the key without a password. It is encrypted and never shown again.</Text>
        <ProblemAlert error={give.error} />
        {give.isSuccess && <Alert color="green" variant="light" role="status" title="All nodes use it within seconds" />}
        <Choose files={first} set={setFirst} label="" />
        <Text size="sm" c="dimmed">If you have one with an RSA key and one with an ECDSA key, give both: old programs know only one kind.</Text>
        <Choose files={second} set={setSecond} label="Second " />
        <Group>
          <Button disabled={!first.certificate || !first.key} loading={give.isPending} onClick={() => give.mutate()}>Use it</Button>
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
        {(props) => <Button {...props} variant="default">{files.certificate?.name ?? named("Certificate with its chain")}</Button>}
      </FileButton>
      <FileButton onChange={(key) => set({ ...files, key })} inputProps={{ "aria-label": named("Key file") }}>
        {(props) => <Button {...props} variant="default">{files.key?.name ?? named("Private key")}</Button>}
      </FileButton>
    </Group>
  );
}
