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
    <Page title="Client certificates" about="Mail programs and devices can sign on with a certificate in place of a password.">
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
        <Switch label="Ask mail programs for a certificate" checked={asked} disabled={!rights.full || set.isPending} onChange={(e) => set.mutate(e.currentTarget.checked)}
          description="For IMAP, POP3, sending and the address book. Who has none signs on as before. Browsers are not asked." />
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
        <Title order={2} size="h4">Trusted authorities</Title>
        {rights.full && <Button variant="default" onClick={() => setAdding(true)}>Trust an authority</Button>}
      </Group>
      <Text size="sm" maw={640}>A certificate that one of them made for clients signs on the user whose address or UPN stands in it.</Text>
      {all.authorities.length === 0 ? (
        <Empty title="No authority is trusted">Only certificates count that are registered for a user.</Empty>
      ) : (
        <Sortable label="Trusted authorities" rows={all.authorities} rowKey={(one) => one.fingerprint} onOpen={setOpened}
          columns={[
            { title: "Authority", cell: (one) => one.subject || "Without a name", by: true },
            { title: "Good until", cell: (one) => <GoodUntil ends={one.ends} />, by: (one) => one.ends },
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
    <Editor title={authority.subject || "Without a name"} opened onClose={close}
      extra={rights.full && (
        <RemoveButton what={authority.subject || "the authority"} onRemoved={close}
          consequence="Its certificates sign nobody on any more, unless they are registered for a user. Open connections stay."
          remove={() => api("delete", "/client-certificates/authorities", { query: { fingerprint: authority.fingerprint } })} />
      )}>
      <Text>Good until <GoodUntil ends={authority.ends} /></Text>
      <div>
        <Text size="sm" c="dimmed">SHA-256, to compare with what its administrator has</Text>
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
    <Editor title="Trust an authority" opened onClose={close} busy={trust.isPending} error={trust.error} save="Trust it"
      onSave={() => (file ? trust.mutate(file) : setMissing(true))}>
      <Text size="sm">Whoever controls this authority can sign on as anybody, administrators included. Take the one that certifies your users, not one that serves the whole world.</Text>
      <CertificateFile label="Certificate of the authority" file={file} set={setFile} error={missing && !file ? "Choose the file with the certificate" : undefined} />
    </Editor>
  );
}

function Registered({ all }: { all: Found }) {
  return (
    <Stack gap="xs">
      <Title order={2} size="h4">Certificates of users</Title>
      <Text size="sm" maw={640}>
        Each is registered for one user and needs no authority. They are added and removed with the user, on the page <Anchor component={Link} to="/users" inherit>Users</Anchor> under <i>Sign-on</i>.
      </Text>
      {all.registered.length === 0 ? (
        <Empty title="None is registered" />
      ) : (
        <Sortable label="Certificates of users" rows={all.registered} rowKey={(one) => one.certificate.id}
          columns={[
            { title: "User", cell: (one) => one.user_name, by: true },
            { title: "Certificate", cell: (one) => one.certificate.label || one.certificate.subject || "—", by: true },
            { title: "Good until", cell: (one) => <GoodUntil ends={one.certificate.ends} />, by: (one) => one.certificate.ends },
          ]} />
      )}
      {all.total > all.registered.length && <Text size="sm" c="dimmed">These end first; there are {all.total} in all.</Text>}
    </Stack>
  );
}
