import {
  Alert, Badge, Button, Checkbox, Code, Group, List, Paper, PasswordInput, Select, Stack, Switch, Text, Textarea, TextInput, Title,
} from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { lines, when } from "../../shared/format";
import { useDomains } from "../parts/accounts";
import { Editor } from "../../shared/parts/editor";
import { Confirm, Empty, fieldError, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";

type Membership = Schemas["MembershipView"];

export function JoinPage() {
  const members = useQuery({ queryKey: ["directories"], queryFn: () => api("get", "/directories") });
  const rights = useRights();
  const [joining, setJoining] = useState(false);
  const [commands, setCommands] = useState(false);
  return (
    <Page title="Membership" about="As a member of the company’s Active Directory this cluster takes the tickets of its users and reads its accounts."
      actions={rights.full && (
        <Group>
          <Button variant="default" onClick={() => setCommands(true)}>Without an administrator’s password</Button>
          <Button onClick={() => setJoining(true)}>Join a directory</Button>
        </Group>
      )}>
      <Loaded query={members}>
        {(found) =>
          found.length === 0 ? (
            <Empty title="No directory is joined">
              One form is enough: the domain’s name, and an administrator’s name and password, which are used once and not kept.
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
          Machine account <Code>{member.account}</Code>, key version {member.key_version}, password of {when(member.password_set)}
          {member.former_keys.length > 0 && `; tickets with version ${member.former_keys.join(", ")} are still taken`}
        </Text>
        <Text size="sm" c="dimmed" className="wrap">{member.dn}</Text>
        <Text>Tickets are taken for {member.hosts.join(", ")}.</Text>
        {member.missing.length > 0 && (
          <Alert color="yellow" variant="light" title="Some names are missing in the directory">
            An administrator of the domain sets them: {member.missing.map((name) => <Code key={name} block className="pre">{`setspn -S ${name} ${member.account.replace("$", "")}`}</Code>)}
          </Alert>
        )}
        {rotate.data && (
          <Alert color="green" variant="light" role="status" title="The machine account has a new password">
            {rotate.data.overlap_until > Date.now() ? `Tickets with the former key are taken until ${when(rotate.data.overlap_until)}.` : "Tickets with the former key are refused."}
          </Alert>
        )}
        {rights.full && (
          <Group>
            <Button variant="default" onClick={() => { rotate.reset(); setNow(false); setDialog("rotate"); }}>Change its password</Button>
            <Button variant="default" onClick={() => setDialog("names")}>Set its names</Button>
            <Button color="red" variant="light" onClick={() => setDialog("leave")}>Leave</Button>
          </Group>
        )}
        <Confirm opened={dialog === "rotate"} title={`Change the password of ${member.account}?`} action="Change it" busy={rotate.isPending} error={rotate.error}
          onConfirm={() => rotate.mutate()} onClose={close}>
          <Stack>
            <Text>The password is generated, and nobody need know it. Computers go on with the tickets that they have until those end.</Text>
            <Checkbox label="Refuse tickets with former keys at once" description="After a theft of a node or of a backup. Users get new tickets when they sign on to their computers again." checked={now}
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
    <Editor title={`Names of ${member.account}`} opened onClose={close} busy={set.isPending} error={set.error} save="Set them" onSave={set.data ? undefined : () => set.mutate()}>
      <Stack>
        <Text size="sm">Tickets are made for names. Those of the nodes are set in any case.</Text>
        <Textarea label="Further host names that clients use" description="One in each line" autosize minRows={1} autoCapitalize="none" spellCheck={false} value={names}
          error={fieldError(set.error, "names")} onChange={(e) => setNames(e.currentTarget.value)} />
        <TextInput label="Administrator" value={user} autoComplete="off" autoCapitalize="none" spellCheck={false} error={fieldError(set.error, "user")} onChange={(e) => setUser(e.currentTarget.value)} />
        <PasswordInput label="Password" description="Used once and not kept" autoComplete="off" value={password} error={fieldError(set.error, "password")}
          onChange={(e) => setPassword(e.currentTarget.value)} />
        {set.data && set.data.notes.length > 0 && (
          <Alert color="yellow" variant="light" title="Some names are still missing">{set.data.notes.join(", ")}</Alert>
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
  const [startTls, setStartTls] = useState(false);
  const [replace, setReplace] = useState(false);
  // What the controller showed last, and the fingerprint that was agreed to: agreement is to one certificate only.
  const [shown, setShown] = useState<Schemas["ShownCertificate"] | null>(null);
  const [agreed, setAgreed] = useState<string | null>(null);
  const place = () => ({ domain: domain.trim(), controllers: lines(controllers), tls: startTls ? ("start_tls" as const) : ("ldaps" as const), ca: "" });
  const look = useMutation({ mutationFn: () => api("post", "/directories/look", { body: place() }) });
  const join = useMutation({
    mutationFn: (ca: string) =>
      api("post", "/directories", {
        body: {
          ...place(),
          ca,
          user, password, computer, ou, names: lines(names), replace,
          mail_domain: mailDomain ?? undefined,
        },
      }),
    onSuccess: async () => {
      setPassword("");
      await queries.invalidateQueries();
    },
  });
  // The certificate is looked at first: the password is never sent to somebody who is not trusted.
  const go = async () => {
    const found = await look.mutateAsync();
    const certificate = found.trusted ? null : found.certificate ?? null;
    setShown(certificate);
    if (found.trusted) join.mutate("");
    else if (certificate && certificate.fingerprint === agreed) join.mutate(certificate.pem);
    else setAgreed(null);
  };
  const error = join.error ?? look.error;
  if (join.data) {
    return (
      <Editor title="Joined" opened onClose={close} busy={false} error={null}>
        <Alert color="green" variant="light" role="status" title={`${join.data.account} is a member of ${join.data.domain}`}>
          A test sign-on of {join.data.proven} was accepted. Accounts are being mapped.
        </Alert>
        {join.data.trusts.map((text) => <Text key={text} size="sm">Another domain, to be added by itself if its people have mail here: {text}</Text>)}
        {join.data.warnings.map((text) => <Alert key={text} color="yellow" variant="light">{text}</Alert>)}
      </Editor>
    );
  }
  return (
    <Editor title="Join a directory" opened onClose={close} busy={look.isPending || join.isPending} error={null} save="Join"
      onSave={() => void go().catch(() => undefined)}>
      <Stack>
        <TextInput label="Active Directory domain" description="Its DNS name, such as ad.example.com" required autoCapitalize="none" spellCheck={false}
          value={domain} error={fieldError(error, "domain")} onChange={(e) => setDomain(e.currentTarget.value)} />
        <TextInput label="Administrator" description="Or anybody who may make computers in the container below" required autoCapitalize="none"
          spellCheck={false} autoComplete="off" value={user} error={fieldError(error, "user")} onChange={(e) => setUser(e.currentTarget.value)} />
        <PasswordInput label="Password" description="Used once and not kept" required autoComplete="off" value={password}
          error={fieldError(error, "password")} onChange={(e) => setPassword(e.currentTarget.value)} />
        <Textarea label="Further host names that clients use" description="Besides those of the nodes, one in each line" autosize minRows={1}
          autoCapitalize="none" spellCheck={false} value={names} error={fieldError(error, "names")} onChange={(e) => setNames(e.currentTarget.value)} />
        {domains.length > 1 && (
          <Select label="Mail domain" data={domains.map((one) => ({ value: one.id, label: one.name }))} allowDeselect={false}
            value={mailDomain ?? domains.find((one) => one.primary)?.id ?? null} onChange={setMailDomain} />
        )}
        <TextInput label="Name of the machine account" value={computer} error={fieldError(error, "computer")}
          onChange={(e) => setComputer(e.currentTarget.value)} />
        <TextInput label="Container" description="Such as OU=Servers; empty: the domain’s usual one" spellCheck={false} value={ou}
          error={fieldError(error, "ou")} onChange={(e) => setOu(e.currentTarget.value)} />
        <Textarea label="Domain controllers" description="One in each line; empty: found by DNS" autosize minRows={1} autoCapitalize="none"
          spellCheck={false} value={controllers} onChange={(e) => setControllers(e.currentTarget.value)} />
        <Switch label="StartTLS on port 389 instead of LDAPS" checked={startTls} onChange={(e) => setStartTls(e.currentTarget.checked)} />
        <Switch label="Take over an account of that name" checked={replace} onChange={(e) => setReplace(e.currentTarget.checked)} />
        {shown && (
          <Alert color="yellow" variant="light" title="The controller’s certificate comes from no known authority">
            <Stack gap="xs">
              <Text size="sm" className="wrap">Of {shown.subject}, signed by {shown.issuer}. Compare its fingerprint on the controller:</Text>
              <Code block className="pre">{shown.fingerprint}</Code>
              <Checkbox label="It is the same; trust it" checked={agreed === shown.fingerprint}
                onChange={(e) => setAgreed(e.currentTarget.checked ? shown.fingerprint : null)} />
            </Stack>
          </Alert>
        )}
        <ProblemAlert error={error} />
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
    <Editor title={`Leave ${member.domain}`} opened onClose={close} busy={leave.isPending} error={leave.error} save="Leave"
      onSave={leave.data ? undefined : () => leave.mutate()}>
      <Stack>
        <Text>Tickets are no longer taken. Mapped accounts are disabled and stay, with their mailboxes.</Text>
        <TextInput label="Administrator" value={user} autoComplete="off" onChange={(e) => setUser(e.currentTarget.value)} />
        <PasswordInput label="Password" description="Empty: the machine account stays in the directory" autoComplete="off" value={password}
          onChange={(e) => setPassword(e.currentTarget.value)} />
        <Switch label="Keep the source, switched off, and its accounts as they are" checked={keep} onChange={(e) => setKeep(e.currentTarget.checked)} />
        {leave.data?.notes.map((note) => <Alert key={note} color="yellow" variant="light">{note}</Alert>)}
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
    <Editor title="Commands for the domain’s administrator" opened onClose={close} busy={show.isPending} error={show.error} save="Show"
      onSave={() => show.mutate()}>
      <Stack>
        <TextInput label="Active Directory domain" required value={domain} onChange={(e) => setDomain(e.currentTarget.value)} />
        <Textarea label="Further host names that clients use" autosize minRows={1} value={names} onChange={(e) => setNames(e.currentTarget.value)} />
        {show.data?.map((part) => (
          <Stack key={part.title} gap="xs">
            <Title order={3} size="h5">{part.title}</Title>
            <Code block className="pre">{part.lines.join("\n")}</Code>
          </Stack>
        ))}
        {show.data && <Text>Upload the keytab that comes out of it on the page Kerberos, and add the directory on the page Directories.</Text>}
      </Stack>
    </Editor>
  );
}

const COLORS: Record<string, string> = { ok: "green", warning: "yellow", failed: "red" };

function CheckUp() {
  const doctor = useMutation({ mutationFn: () => api("get", "/doctor") });
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Group justify="space-between">
          <Title order={2} size="h4">Check-up of sign-on</Title>
          <Button variant="default" loading={doctor.isPending} onClick={() => doctor.mutate()}>Look now</Button>
        </Group>
        <ProblemAlert error={doctor.error} />
        {doctor.data && (
          <List listStyleType="none" spacing="xs">
            {doctor.data.map((finding, at) => (
              <List.Item key={at} className="wrap">
                <Badge color={COLORS[finding.verdict]} variant="light" mr="xs">{finding.verdict}</Badge>
                <b>{finding.check}</b> {finding.directory && `(${finding.directory})`}: {finding.detail}
                {finding.remedy && <Text size="sm" c="dimmed">{finding.remedy}</Text>}
              </List.Item>
            ))}
          </List>
        )}
      </Stack>
    </Paper>
  );
}
