import { Anchor, Button, Code, Group, Paper, Stack, Switch, Text, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { CertificateFile, GoodUntil } from "../../shared/parts/certificates";
import { Editor } from "../../shared/parts/editor";
import { Empty, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { RemoveButton } from "../../shared/parts/remove";
import { certificates } from "../../shared/pem";
import { useRights } from "../../shared/session";
import { WithElements } from "../parts/with-elements";
import { Sortable } from "../parts/sortable";

type Found = Schemas["ClientCertificates"];
type Authority = Found["authorities"][number];

export function ClientCertificatesPage() {
  const found = useQuery({ queryKey: ["client-certificates"], queryFn: () => api("get", "/client-certificates") });
  return (
    <Page title={t("Client certificates")} about={t("Mail clients and devices can sign in with a certificate instead of a password.")}>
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
        <Switch id="auth.certificates.ask" label={t("Request client certificates")} checked={asked} disabled={!rights.full || set.isPending} onChange={(e) => set.mutate(e.currentTarget.checked)}
          description={t("Applies to IMAP, POP3, SMTP submission and LDAP, but not to browsers. Clients without a certificate sign in as before.")} />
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
        <Title order={2} size="h4">{t("Trusted CAs")}</Title>
        {rights.full && <Button id="auth.certificates.trusted_cas" variant="default" onClick={() => setAdding(true)}>{t("Add a trusted CA")}</Button>}
      </Group>
      <Text size="sm" maw={640}>{t("A client certificate issued by one of these certificate authorities (CAs) authenticates the user whose email address or UPN it contains.")}</Text>
      {all.authorities.length === 0 ? (
        <Empty title={t("There are no trusted CAs")}>{t("Only certificates that are registered for a user are accepted.")}</Empty>
      ) : (
        <Sortable label={t("Trusted CAs")} rows={all.authorities} rowKey={(one) => one.fingerprint} onOpen={setOpened}
          columns={[
            { title: t("Subject|certificate"), cell: (one) => one.subject || t("(no name)"), by: true },
            { title: t("Valid until"), cell: (one) => <GoodUntil ends={one.ends} />, by: (one) => one.ends },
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
    <Editor title={authority.subject || t("(no name)")} opened onClose={close}
      extra={rights.full && (
        <RemoveButton what={authority.subject || t("the CA")} onRemoved={close}
          consequence={t("Certificates from this CA will no longer be accepted unless they are registered for a user. Open connections end within an hour.")}
          remove={() => api("delete", "/client-certificates/cas", { query: { fingerprint: authority.fingerprint } })} />
      )}>
      <Text>{t("Valid until")} <GoodUntil ends={authority.ends} /></Text>
      <div>
        <Text size="sm" c="dimmed">{t("SHA-256 fingerprint (verify it with the CA’s administrator)")}</Text>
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
    mutationFn: async (chosen: File) => api("post", "/client-certificates/cas", { body: { certificate: await certificates(chosen) } }),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={t("Add a trusted CA")} opened onClose={close} busy={trust.isPending} error={trust.error} save={t("Add")}
      onSave={() => (file ? trust.mutate(file) : setMissing(true))}>
      <Text size="sm">{t("Anyone who controls this CA can sign in as any user, including administrators. Add only the CA that issues your users’ certificates, not a public CA.")}</Text>
      <CertificateFile label={t("CA certificate")} file={file} set={setFile} error={missing && !file ? t("A certificate file is required") : undefined} />
    </Editor>
  );
}

function Registered({ all }: { all: Found }) {
  return (
    <Stack gap="xs">
      <Title order={2} size="h4">{t("User certificates")}</Title>
      <Text size="sm" maw={640}>
        <WithElements text={t("Each of these certificates is registered for one user and does not need a trusted CA. To add or remove one, open the user under {users} and select the {tab} tab.")}
          elements={{ users: <Anchor component={Link} to="/users" inherit>{t("Users")}</Anchor>, tab: <i>{t("Sign-in")}</i> }} />
      </Text>
      {all.registered.length === 0 ? (
        <Empty title={t("No certificates are registered")} />
      ) : (
        <Sortable label={t("User certificates")} rows={all.registered} rowKey={(one) => one.certificate.id}
          columns={[
            { title: t("User"), cell: (one) => one.user_name, by: true },
            { title: t("Certificate"), cell: (one) => one.certificate.label || one.certificate.subject || "—", by: true },
            { title: t("Valid until"), cell: (one) => <GoodUntil ends={one.certificate.ends} />, by: (one) => one.certificate.ends },
          ]} />
      )}
      {all.total > all.registered.length && <Text size="sm" c="dimmed">{t("The list shows the certificates that expire first, out of {total} in total.", { total: all.total })}</Text>}
    </Stack>
  );
}
