import { Alert, Anchor, Button, Checkbox, Code, Collapse, Group, PasswordInput, Radio, Select, Stack, Switch, Text, Textarea, TextInput } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";

import { request } from "../../../shared/api/client";
import type { SetupDirectory, SetupLook, SetupLookRequest, SetupPreview } from "../../../shared/api/setup";
import { DirectoryFields, type DirectoryForm, directoryInput } from "../../parts/directory";
import { fieldError, ProblemAlert } from "../../../shared/parts/feedback";
import { Preview } from "../../parts/preview";
import { type Answers, type MembershipForm, toMembership } from "./answers";
import type { StepProps } from "./wizard";

export function DirectoryStep(props: StepProps) {
  const { answers, set } = props;
  return (
    <>
      <Text>The users, groups and contacts of your company’s directory appear here by themselves, with the sign-on that they have.</Text>
      <Radio.Group value={answers.directoryBy} onChange={(by) => set({ ...answers, directoryBy: by as Answers["directoryBy"] })} aria-label="Directory">
        <Stack>
          <Radio value="none" label="No directory, or later" />
          <Radio value="join" label="Join an Active Directory now" description="Needs the name and password of an administrator of it, once. Computers of the domain then sign on without typing a password." />
          <Radio value="read" label="Only read the accounts" description="Of an Active Directory, an Open Directory or another LDAP directory. Needs an account that may read it. Tickets need a keytab." />
        </Stack>
      </Radio.Group>
      {answers.directoryBy === "join" && <Join {...props} />}
      {answers.directoryBy === "read" && <Read {...props} />}
    </>
  );
}

/** One form: domain, administrator, password. It is looked at before anything is made, here or there. */
function Join({ answers, set, error: refused }: StepProps) {
  const [more, setMore] = useState(false);
  const { directory, membership } = answers;
  const look = useMutation({
    mutationFn: () => request<SetupLook>("post", "/setup/directory-look", { host: answers.host.trim(), directory: toMembership(answers) } satisfies SetupLookRequest),
    onSuccess: (found) => {
      if (found.ready) set({ ...answers, membership: { ...membership, found: JSON.stringify(toMembership(answers)) } });
    },
  });
  const error = look.error ?? refused;
  const place = (changed: Partial<DirectoryForm>) => { look.reset(); set({ ...answers, directory: { ...directory, ...changed } }); };
  const by = (changed: Partial<MembershipForm>) => set({ ...answers, membership: { ...membership, ...changed } });
  const ready = membership.found === JSON.stringify(toMembership(answers));
  const certificate = look.data?.certificate;
  const plain = { autoCapitalize: "none", spellCheck: false, autoComplete: "off" } as const;
  return (
    <>
      <TextInput label="Active Directory domain" description="Its DNS name, such as ad.example.com" required {...plain} value={directory.directory_domain}
        onChange={(e) => place({ directory_domain: e.currentTarget.value })} error={fieldError(error, "directory.domain")} />
      <TextInput label="Administrator" description="Or anybody who may make computers in it" required {...plain} value={membership.user}
        onChange={(e) => by({ user: e.currentTarget.value })} error={fieldError(error, "directory.join.user")} />
      <PasswordInput label="Password" description="Used once and not kept" required autoComplete="off" value={membership.password}
        onChange={(e) => by({ password: e.currentTarget.value })} error={fieldError(error, "directory.join.password")} />
      <div><Anchor component="button" type="button" size="sm" onClick={() => setMore(!more)} aria-expanded={more}>More, for domains with rules of their own</Anchor></div>
      <Collapse expanded={more}>
        <Stack>
          <Textarea label="Domain controllers" description="One in each line; empty: found by DNS" autosize minRows={1} {...plain} value={directory.controllers}
            onChange={(e) => place({ controllers: e.currentTarget.value })} />
          <Select label="Protection of the connection" allowDeselect={false} value={directory.tls}
            data={[{ value: "ldaps", label: "LDAPS (port 636)" }, { value: "start_tls", label: "StartTLS (port 389)" }]}
            onChange={(tls) => place({ tls: (tls ?? "ldaps") as DirectoryForm["tls"] })} />
          <Textarea label="Further host names that clients use" description="Besides that of this node, one in each line" autosize minRows={1} {...plain} value={membership.names}
            onChange={(e) => by({ names: e.currentTarget.value })} error={fieldError(error, "directory.join.names")} />
          <TextInput label="Name of the machine account" placeholder="POSTHOUSE" {...plain} value={membership.computer} onChange={(e) => by({ computer: e.currentTarget.value })}
            error={fieldError(error, "directory.join.computer")} />
          <Switch label="Take over an account of that name" checked={membership.replace} onChange={(e) => by({ replace: e.currentTarget.checked })} />
          <TextInput label="Container" description="Such as OU=Servers; empty: the domain’s usual one" {...plain} value={membership.ou} onChange={(e) => by({ ou: e.currentTarget.value })}
            error={fieldError(error, "directory.join.ou")} />
        </Stack>
      </Collapse>
      {certificate && (
        <Alert color="yellow" variant="light" title="The controller’s certificate comes from no known authority">
          <Stack gap="xs">
            <Text size="sm" className="wrap">Of {certificate.subject}, signed by {certificate.issuer}. Compare its fingerprint on the controller; the password was not sent.</Text>
            <Code block className="pre">{certificate.fingerprint}</Code>
            <Checkbox label="It is the same; trust it" checked={membership.trust === certificate.fingerprint}
              onChange={(e) => by({ trust: e.currentTarget.checked ? certificate.fingerprint : "" })} />
          </Stack>
        </Alert>
      )}
      <Group><Button variant="default" onClick={() => look.mutate()} loading={look.isPending}>Look whether it can be joined</Button></Group>
      <ProblemAlert error={look.error} />
      {ready && <Alert color="green" variant="light" role="status" title="It can be joined">That happens at the end, when the domain is made.</Alert>}
    </>
  );
}

function Read({ answers, set, error }: StepProps) {
  const by = (changed: Partial<MembershipForm>) => set({ ...answers, membership: { ...answers.membership, ...changed } });
  const test = useMutation({
    mutationFn: () => request<SetupPreview>("post", "/setup/directory-test", { ...directoryInput(answers.directory), mail_domain: answers.mail_domain.trim() } satisfies SetupDirectory & { mail_domain: string }),
  });
  return (
    <>
      <DirectoryFields form={answers.directory} set={(directory) => { test.reset(); set({ ...answers, directory }); }} readOnly={false}
        error={test.error ?? error} />
      {answers.directory.kind !== "active_directory" && (
        <>
          <TextInput label="Administrator of its Kerberos realm" description="Makes the keys with which tickets are taken" autoCapitalize="none" spellCheck={false} autoComplete="off"
            value={answers.membership.user} onChange={(e) => by({ user: e.currentTarget.value })} error={fieldError(error, "directory.join.user")} />
          <PasswordInput label="The administrator’s password" description="Used once and not kept; empty: upload a keytab later" autoComplete="off"
            value={answers.membership.password} onChange={(e) => by({ password: e.currentTarget.value })} />
        </>
      )}
      <Group><Button variant="default" onClick={() => test.mutate()} loading={test.isPending}>Test: what would be mapped?</Button></Group>
      <ProblemAlert error={test.error} />
      {test.data && <Preview preview={test.data} />}
    </>
  );
}
