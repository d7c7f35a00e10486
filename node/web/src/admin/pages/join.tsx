import {
  Alert, Badge, Button, Checkbox, Code, Group, List, Paper, PasswordInput, Select, Stack, Switch, Text, Textarea, TextInput, Title,
} from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { lines, when } from "../../shared/format";
import { useDomains } from "../parts/accounts";
import { domainOption } from "../parts/domain-name";
import { said, t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { Confirm, Empty, fieldError, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";
import { Preview } from "../parts/preview";
import { type JoinProtection, JoinProtectionSelect } from "../parts/protection";
import { WithElements } from "../parts/with-elements";

type Membership = Schemas["MembershipView"];

export function JoinPage() {
  const members = useQuery({ queryKey: ["directories"], queryFn: () => api("get", "/directories") });
  const rights = useRights();
  const [joining, setJoining] = useState(false);
  const [commands, setCommands] = useState(false);
  return (
    <Page title={t("Active Directory join")} about={t("As a member of an Active Directory domain, this cluster synchronises the domain’s accounts and accepts their Kerberos tickets for single sign-on.")}
      actions={rights.full && (
        <Group>
          <Button variant="default" onClick={() => setCommands(true)}>{t("Manual setup commands")}</Button>
          <Button onClick={() => setJoining(true)}>{t("Join Active Directory")}</Button>
        </Group>
      )}>
      <Loaded query={members}>
        {(found) =>
          found.length === 0 ? (
            <Empty title={t("This cluster has not joined an Active Directory domain")}>
              {t("To join, you need the name of the Active Directory domain and an administrator’s credentials, which are used once and not stored. Without them, use the manual setup commands.")}
            </Empty>
          ) : (
            <>{found.map((member) => <MemberCard key={member.id} member={member} />)}</>
          )
        }
      </Loaded>
      <CheckUp />
      {joining && <JoinEditor close={() => setJoining(false)} />}
      {commands && <CommandsEditor close={() => setCommands(false)} />}
    </Page>
  );
}

function MemberCard({ member }: { member: Membership }) {
  const queries = useQueryClient();
  const rights = useRights();
  const [dialog, setDialog] = useState<"rotate" | "names" | "leave" | null>(null);
  const [now, setNow] = useState(false);
  const close = () => setDialog(null);
  const rotate = useMutation({
    mutationFn: () => api("post", "/directories/{id}/rotate", { at: { id: member.id }, query: { now } }),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Title order={2} size="h4">{member.domain}</Title>
        <Text>
          <WithElements text={t("Computer account {account}, key version {version}, password set {time}", { version: String(member.key_version), time: when(member.password_set) })}
            elements={{ account: <Code>{member.account}</Code> }} />
          {member.former_keys.length > 0 && `; ${t("tickets with key version {versions} are still accepted", { versions: member.former_keys.join(", ") })}`}
        </Text>
        <Text size="sm" c="dimmed" className="wrap">{member.dn}</Text>
        <Text>{t("Kerberos tickets are accepted for {hosts}.", { hosts: member.hosts.join(", ") })}</Text>
        {member.missing.length > 0 && (
          <Alert color="yellow" variant="light" title={t("Service principal names (SPNs) are missing in Active Directory")}>
            {t("A domain administrator can register them with these commands:")} {member.missing.map((name) => <Code key={name} block className="pre">{`setspn -S ${name} ${member.account.replace("$", "")}`}</Code>)}
          </Alert>
        )}
        {rotate.data && (
          <Alert color="green" variant="light" role="status" title={t("The computer account password was changed")}>
            {rotate.data.overlap_until > Date.now() ? t("Tickets with the previous key are accepted until {time}.", { time: when(rotate.data.overlap_until) }) : t("Tickets with the previous key are rejected.")}
          </Alert>
        )}
        {rights.full && (
          <Group>
            <Button variant="default" onClick={() => { rotate.reset(); setNow(false); setDialog("rotate"); }}>{t("Change account password")}</Button>
            <Button variant="default" onClick={() => setDialog("names")}>{t("Register SPNs")}</Button>
            <Button color="red" variant="light" onClick={() => setDialog("leave")}>{t("Leave|domain")}</Button>
          </Group>
        )}
        <Confirm opened={dialog === "rotate"} title={t("Change the password of {account}?", { account: member.account })} action={t("Change password")} busy={rotate.isPending} error={rotate.error}
          onConfirm={() => rotate.mutate()} onClose={close}>
          <Stack>
            <Text>{t("The new password is generated automatically, and you do not need to know it. Existing tickets remain valid until they expire.")}</Text>
            <Checkbox label={t("Reject tickets with previous keys immediately")} description={t("Use this if a node or a backup was stolen. Users get new tickets when they next sign in to their computers.")} checked={now}
              onChange={(e) => setNow(e.currentTarget.checked)} />
          </Stack>
        </Confirm>
        {dialog === "names" && <NamesEditor member={member} close={close} />}
        {dialog === "leave" && <LeaveEditor member={member} close={close} />}
      </Stack>
    </Paper>
  );
}

/** Sets the service names in the directory with an administrator's rights, where the machine account may not do it itself. */
function NamesEditor({ member, close }: { member: Membership; close: () => void }) {
  const queries = useQueryClient();
  const [user, setUser] = useState("Administrator");
  const [password, setPassword] = useState("");
  const [names, setNames] = useState(member.names.join("\n"));
  const set = useMutation({
    mutationFn: () => api("post", "/directories/{id}/names", { at: { id: member.id }, body: { user, password, names: lines(names) } }),
    onSuccess: async (done) => {
      setPassword("");
      await queries.invalidateQueries();
      if (done.notes.length === 0) close();
    },
  });
  return (
    <Editor title={t("Service principal names of {account}", { account: member.account })} opened onClose={close} busy={set.isPending} error={set.error} save={t("Register|SPN")} onSave={set.data ? undefined : () => set.mutate()}>
      <Stack>
        <Text size="sm">{t("Kerberos needs service principal names (SPNs) for each host name that clients use. The nodes’ host names are always registered.")}</Text>
        <Textarea label={t("Additional host names")} description={t("One per line")} autosize minRows={1} autoCapitalize="none" spellCheck={false} value={names}
          error={fieldError(set.error, "names")} onChange={(e) => setNames(e.currentTarget.value)} />
        <TextInput label={t("Administrator")} value={user} autoComplete="off" autoCapitalize="none" spellCheck={false} error={fieldError(set.error, "user")} onChange={(e) => setUser(e.currentTarget.value)} />
        <PasswordInput label={t("Password")} description={t("Used once and not stored")} autoComplete="off" value={password} error={fieldError(set.error, "password")}
          onChange={(e) => setPassword(e.currentTarget.value)} />
        {set.data && set.data.notes.length > 0 && (
          <Alert color="yellow" variant="light" title={t("Some SPNs are still missing")}>{set.data.notes.join(", ")}</Alert>
        )}
      </Stack>
    </Editor>
  );
}

function JoinEditor({ close }: { close: () => void }) {
  const queries = useQueryClient();
  const domains = useDomains().data ?? [];
  const [domain, setDomain] = useState("");
  const [user, setUser] = useState("Administrator");
  const [password, setPassword] = useState("");
  const [controllers, setControllers] = useState("");
  const [computer, setComputer] = useState("POSTHOUSE");
  const [ou, setOu] = useState("");
  const [names, setNames] = useState("");
  const [mailDomain, setMailDomain] = useState<string | null>(null);
  const [tls, setTls] = useState<JoinProtection>("auto");
  const [base, setBase] = useState("");
  const [filter, setFilter] = useState("");
  const [replace, setReplace] = useState(false);
  // What the controller showed last, and the fingerprint that was agreed to: agreement is to one certificate only.
  const [shown, setShown] = useState<Schemas["ControllerCertificate"] | null>(null);
  const [agreed, setAgreed] = useState<string | null>(null);
  const place = () => ({ domain: domain.trim(), controllers: lines(controllers), tls: tls === "auto" ? undefined : tls, ca: "" });
  const look = useMutation({ mutationFn: () => api("post", "/directories/discover", { body: place() }) });
  const body = (ca: string) => ({
    ...place(),
    ca,
    user, password, computer, ou, names: lines(names), replace,
    mail_domain: mailDomain ?? undefined,
    base: base.trim() || undefined,
    user_filter: filter.trim() || undefined,
  });
  const preview = useMutation({ mutationFn: (ca: string) => api("post", "/directories/preview", { body: body(ca) }) });
  const join = useMutation({
    mutationFn: (ca: string) => api("post", "/directories", { body: body(ca) }),
    onSuccess: async () => {
      setPassword("");
      await queries.invalidateQueries();
    },
  });
  // The certificate is looked at first: the password is never sent to somebody who is not trusted.
  const go = async (run: (ca: string) => void) => {
    join.reset();
    preview.reset();
    const found = await look.mutateAsync();
    const certificate = found.trusted ? null : found.certificate ?? null;
    setShown(certificate);
    if (found.trusted) run("");
    else if (certificate && certificate.fingerprint === agreed) run(certificate.pem);
    else setAgreed(null);
  };
  const error = join.error ?? preview.error ?? look.error;
  if (join.data) {
    return (
      <Editor title={t("Joined|domain")} opened onClose={close} busy={false} error={null}>
        <Alert color="green" variant="light" role="status" title={t("{account} is a member of {domain}", { account: join.data.account, domain: join.data.domain })}>
          {t("A test sign-in as {name} succeeded. Accounts are being synchronised.", { name: join.data.proven })}
        </Alert>
        {join.data.trusts.map((text) => <Text key={text} size="sm">{t("Add this Active Directory domain separately if its users need mailboxes on this server: {domain}", { domain: text })}</Text>)}
        {join.data.warnings.map((text) => <Alert key={text} color="yellow" variant="light">{said(text)}</Alert>)}
      </Editor>
    );
  }
  return (
    <Editor title={t("Join Active Directory")} opened onClose={close} busy={look.isPending || join.isPending || preview.isPending} error={null} save={t("Join|domain")}
      onSave={() => void go(join.mutate).catch(() => undefined)}>
      <Stack>
        <TextInput label={t("Active Directory domain")} description={t("The DNS name, such as ad.example.com")} required autoCapitalize="none" spellCheck={false}
          value={domain} error={fieldError(error, "domain")} onChange={(e) => setDomain(e.currentTarget.value)} />
        <TextInput label={t("Administrator")} description={t("Any user who is allowed to create computer accounts in the container below")} required autoCapitalize="none"
          spellCheck={false} autoComplete="off" value={user} error={fieldError(error, "user")} onChange={(e) => setUser(e.currentTarget.value)} />
        <PasswordInput label={t("Password")} description={t("Used once and not stored")} required autoComplete="off" value={password}
          error={fieldError(error, "password")} onChange={(e) => setPassword(e.currentTarget.value)} />
        <Textarea label={t("Additional host names")} description={t("Names that clients use in addition to the nodes’ host names, one per line")} autosize minRows={1}
          autoCapitalize="none" spellCheck={false} value={names} error={fieldError(error, "names")} onChange={(e) => setNames(e.currentTarget.value)} />
        {domains.length > 1 && (
          <Select label={t("Mail domain")} data={domains.map(domainOption)} allowDeselect={false}
            value={mailDomain ?? domains.find((one) => one.primary)?.id ?? null} onChange={setMailDomain} />
        )}
        <TextInput label={t("Computer account name")} value={computer} error={fieldError(error, "computer")}
          onChange={(e) => setComputer(e.currentTarget.value)} />
        <TextInput label={t("Container")} description={t("For example, OU=Servers. Leave empty to use the default container.")} spellCheck={false} value={ou}
          error={fieldError(error, "ou")} onChange={(e) => setOu(e.currentTarget.value)} />
        <Textarea label={t("Domain controllers")} description={t("One per line. Leave empty to discover them through DNS.")} autosize minRows={1} autoCapitalize="none"
          spellCheck={false} value={controllers} onChange={(e) => setControllers(e.currentTarget.value)} />
        <JoinProtectionSelect value={tls} set={setTls} />
        <TextInput label={t("Search base")} description={t("For example, OU=Staff. Leave empty to synchronise the whole domain, or to keep the scope of a connected domain.")} spellCheck={false}
          value={base} error={fieldError(error, "base")} onChange={(e) => setBase(e.currentTarget.value)} />
        <TextInput label={t("User filter")} description={t("An LDAP filter. Leave empty to include all users.")} spellCheck={false} value={filter}
          error={fieldError(error, "user_filter")} onChange={(e) => setFilter(e.currentTarget.value)} />
        <Switch label={t("Take over an existing computer account with this name")} checked={replace} onChange={(e) => setReplace(e.currentTarget.checked)} />
        {shown && (
          <Alert color="yellow" variant="light" title={t("The domain controller’s certificate was not issued by a trusted CA")}>
            <Stack gap="xs">
              <Text size="sm" className="wrap">{t("Issued to {subject} by {issuer}. Compare this fingerprint with the one on the domain controller:", { subject: shown.subject, issuer: shown.issuer })}</Text>
              <Code block className="pre">{shown.fingerprint}</Code>
              <Checkbox label={t("The fingerprints match: trust this certificate")} checked={agreed === shown.fingerprint}
                onChange={(e) => setAgreed(e.currentTarget.checked ? shown.fingerprint : null)} />
            </Stack>
          </Alert>
        )}
        <Group><Button variant="default" loading={preview.isPending} onClick={() => void go(preview.mutate).catch(() => undefined)}>{t("Test and preview")}</Button></Group>
        <ProblemAlert error={error} />
        {preview.data && <Preview preview={preview.data} canAddAliases />}
      </Stack>
    </Editor>
  );
}

function LeaveEditor({ member, close }: { member: Membership; close: () => void }) {
  const queries = useQueryClient();
  const [user, setUser] = useState("Administrator");
  const [password, setPassword] = useState("");
  const [keep, setKeep] = useState(false);
  const leave = useMutation({
    mutationFn: () =>
      api("post", "/directories/{id}/leave", {
        at: { id: member.id },
        body: { by: password ? { user, password } : null, keep_source: keep },
      }),
    onSuccess: async (done) => {
      await queries.invalidateQueries();
      if (done.notes.length === 0) close();
    },
  });
  return (
    <Editor title={t("Leave {domain}", { domain: member.domain })} opened onClose={close} busy={leave.isPending} error={leave.error} save={t("Leave|domain")}
      onSave={leave.data ? undefined : () => leave.mutate()}>
      <Stack>
        <Text>{t("Kerberos tickets will no longer be accepted, and the synchronised accounts will be disabled. The accounts and their mailboxes are not deleted.")}</Text>
        <Text>{t("If you connect the same directory again, each user gets the account back. To keep the users without the directory, make the accounts local first.")}</Text>
        <TextInput label={t("Administrator")} value={user} autoComplete="off" onChange={(e) => setUser(e.currentTarget.value)} />
        <PasswordInput label={t("Password")} description={t("Without a password, the computer account is not deleted from Active Directory.")} autoComplete="off" value={password}
          onChange={(e) => setPassword(e.currentTarget.value)} />
        <Switch label={t("Keep the directory connection (disabled) and leave its accounts unchanged")} checked={keep} onChange={(e) => setKeep(e.currentTarget.checked)} />
        {leave.data?.notes.map((note) => <Alert key={note} color="yellow" variant="light">{said(note)}</Alert>)}
      </Stack>
    </Editor>
  );
}

function CommandsEditor({ close }: { close: () => void }) {
  const [domain, setDomain] = useState("");
  const [names, setNames] = useState("");
  const show = useMutation({
    mutationFn: () => api("get", "/directories/commands", { query: { domain: domain.trim(), names: lines(names).join(",") } }),
  });
  return (
    <Editor title={t("Commands for the Active Directory administrator")} opened onClose={close} busy={show.isPending} error={show.error} save={t("Show commands")}
      onSave={() => show.mutate()}>
      <Stack>
        <TextInput label={t("Active Directory domain")} required value={domain} onChange={(e) => setDomain(e.currentTarget.value)} />
        <Textarea label={t("Additional host names")} autosize minRows={1} value={names} onChange={(e) => setNames(e.currentTarget.value)} />
        {show.data?.map((part) => (
          <Stack key={part.title} gap="xs">
            <Title order={3} size="h5">{said(part.title)}</Title>
            <Code block className="pre">{part.lines.join("\n")}</Code>
          </Stack>
        ))}
        {show.data && <Text>{t("Upload the resulting keytab under Authentication › Kerberos, then add the directory under Authentication › Directories.")}</Text>}
      </Stack>
    </Editor>
  );
}

const COLORS: Record<string, string> = { ok: "green", warning: "yellow", failed: "red" };
const VERDICTS: Record<string, string> = { ok: t("ok|check"), warning: t("warning|check"), failed: t("failed|check") };

function CheckUp() {
  const doctor = useMutation({ mutationFn: () => api("get", "/doctor") });
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Group justify="space-between">
          <Title order={2} size="h4">{t("Authentication diagnostics")}</Title>
          <Button variant="default" loading={doctor.isPending} onClick={() => doctor.mutate()}>{t("Run checks")}</Button>
        </Group>
        <ProblemAlert error={doctor.error} />
        {doctor.data && (
          <List listStyleType="none" spacing="xs">
            {doctor.data.map((finding, at) => (
              <List.Item key={at} className="wrap">
                <Badge color={COLORS[finding.verdict]} variant="light" mr="xs">{VERDICTS[finding.verdict] ?? finding.verdict}</Badge>
                <b>{said(finding.check)}</b> {finding.directory && `(${finding.directory})`}: {said(finding.detail)}
                {finding.remedy && <Text size="sm" c="dimmed">{said(finding.remedy)}</Text>}
              </List.Item>
            ))}
          </List>
        )}
      </Stack>
    </Paper>
  );
}
