import { Anchor, Button, Code, Group, Paper, Stack, Switch, Text, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { CertificateFile, GoodUntil } from "../../shared/parts/certificates";
import { Editor } from "../../shared/parts/editor";
import { Empty, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { RemoveButton } from "../../shared/parts/remove";
import { certificates } from "../../shared/pem";
import { useRights } from "../../shared/session";
import { Sortable } from "../parts/sortable";

type Found = Schemas["ClientCertificates"];
type Authority = Found["authorities"][number];

export function ClientCertificatesPage() {
  const found = useQuery({ queryKey: ["client-certificates"], queryFn: () => api("get", "/client-certificates") });
  return (
    <Page title="Client certificates" about="Mail clients and devices can sign in with a certificate instead of a password.">
      <Loaded query={found}>
        {(all) => (
          <Stack gap="lg">
            <Asked asked={all.asked} />
            <Authorities all={all} />
            <Registered all={all} />
          </Stack>
        )}
      </Loaded>
    </Page>
  );
}

function Asked({ asked }: { asked: boolean }) {
  const queries = useQueryClient();
  const rights = useRights();
  const set = useMutation({
    mutationFn: (value: boolean) => api("put", "/settings/{name}", { at: { name: "auth.certificates.ask" }, body: { value } }),
    onSuccess: () => queries.invalidateQueries(),
  });
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Switch label="Request client certificates" checked={asked} disabled={!rights.full || set.isPending} onChange={(e) => set.mutate(e.currentTarget.checked)}
          description="Applies to IMAP, POP3, SMTP submission and LDAP, but not to browsers. Clients without a certificate sign in as before." />
        <ProblemAlert error={set.error} />
      </Stack>
    </Paper>
  );
}

/** Authorities that say who somebody is. */
function Authorities({ all }: { all: Found }) {
  const rights = useRights();
  const [adding, setAdding] = useState(false);
  const [opened, setOpened] = useState<Authority | null>(null);
  return (
    <Stack gap="xs">
      <Group justify="space-between">
        <Title order={2} size="h4">Trusted CAs</Title>
        {rights.full && <Button variant="default" onClick={() => setAdding(true)}>Add a trusted CA</Button>}
      </Group>
      <Text size="sm" maw={640}>A client certificate issued by one of these certificate authorities (CAs) authenticates the user whose email address or UPN it contains.</Text>
      {all.authorities.length === 0 ? (
        <Empty title="There are no trusted CAs">Only certificates that are registered for a user are accepted.</Empty>
      ) : (
        <Sortable label="Trusted CAs" rows={all.authorities} rowKey={(one) => one.fingerprint} onOpen={setOpened}
          columns={[
            { title: "Subject", cell: (one) => one.subject || "(no name)", by: true },
            { title: "Valid until", cell: (one) => <GoodUntil ends={one.ends} />, by: (one) => one.ends },
          ]} />
      )}
      {adding && <Trust close={() => setAdding(false)} />}
      {opened && <AuthorityDialog authority={opened} close={() => setOpened(null)} />}
    </Stack>
  );
}

function AuthorityDialog({ authority, close }: { authority: Authority; close: () => void }) {
  const rights = useRights();
  return (
    <Editor title={authority.subject || "(no name)"} opened onClose={close}
      extra={rights.full && (
        <RemoveButton what={authority.subject || "the CA"} onRemoved={close}
          consequence="Certificates from this CA will no longer be accepted unless they are registered for a user. Open connections are not closed."
          remove={() => api("delete", "/client-certificates/authorities", { query: { fingerprint: authority.fingerprint } })} />
      )}>
      <Text>Valid until <GoodUntil ends={authority.ends} /></Text>
      <div>
        <Text size="sm" c="dimmed">SHA-256 fingerprint (verify it with the CA’s administrator)</Text>
        <Code className="wrap">{authority.fingerprint}</Code>
      </div>
    </Editor>
  );
}

function Trust({ close }: { close: () => void }) {
  const queries = useQueryClient();
  const [file, setFile] = useState<File | null>(null);
  const [missing, setMissing] = useState(false);
  const trust = useMutation({
    mutationFn: async (chosen: File) => api("post", "/client-certificates/authorities", { body: { certificate: await certificates(chosen) } }),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title="Add a trusted CA" opened onClose={close} busy={trust.isPending} error={trust.error} save="Add"
      onSave={() => (file ? trust.mutate(file) : setMissing(true))}>
      <Text size="sm">Anyone who controls this CA can sign in as any user, including administrators. Add only the CA that issues your users’ certificates, not a public CA.</Text>
      <CertificateFile label="CA certificate" file={file} set={setFile} error={missing && !file ? "A certificate file is required" : undefined} />
    </Editor>
  );
}

function Registered({ all }: { all: Found }) {
  return (
    <Stack gap="xs">
      <Title order={2} size="h4">User certificates</Title>
      <Text size="sm" maw={640}>
        Each of these certificates is registered for one user and does not need a trusted CA. To add or remove one, open the user under <Anchor component={Link} to="/users" inherit>Users</Anchor> and select the <i>Sign-in</i> tab.
      </Text>
      {all.registered.length === 0 ? (
        <Empty title="No certificates are registered" />
      ) : (
        <Sortable label="User certificates" rows={all.registered} rowKey={(one) => one.certificate.id}
          columns={[
            { title: "User", cell: (one) => one.user_name, by: true },
            { title: "Certificate", cell: (one) => one.certificate.label || one.certificate.subject || "—", by: true },
            { title: "Valid until", cell: (one) => <GoodUntil ends={one.certificate.ends} />, by: (one) => one.certificate.ends },
          ]} />
      )}
      {all.total > all.registered.length && <Text size="sm" c="dimmed">The list shows the certificates that expire first, out of {all.total} in total.</Text>}
    </Stack>
  );
}
