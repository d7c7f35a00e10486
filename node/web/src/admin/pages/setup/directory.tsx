import { Alert, Anchor, Button, Checkbox, Code, Collapse, Group, PasswordInput, Radio, Stack, Switch, Text, Textarea, TextInput } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";

import { request } from "../../../shared/api/client";
import type { SetupDirectory, SetupLook, SetupLookRequest, SetupPreview } from "../../../shared/api/setup";
import { said, t } from "../../../shared/language";
import { DirectoryFields, type DirectoryForm, directoryInput } from "../../parts/directory";
import { fieldError, ProblemAlert } from "../../../shared/parts/feedback";
import { Preview } from "../../parts/preview";
import { JoinProtectionSelect } from "../../parts/protection";
import { type Answers, type MembershipForm, toMembership } from "./answers";
import type { StepProps } from "./wizard";

export function DirectoryStep(props: StepProps) {
  const { answers, set } = props;
  return (
    <>
      <Text>{t("Users, groups and contacts can be synchronised automatically from your organisation’s directory. Users then sign in with their existing credentials.")}</Text>
      <Radio.Group value={answers.directoryBy} onChange={(by) => set({ ...answers, directoryBy: by as Answers["directoryBy"] })} aria-label={t("Directory")}>
        <Stack>
          <Radio value="none" label={t("No directory (you can add one later)")} />
          <Radio value="join" label={t("Join Active Directory now")} description={t("Requires a domain administrator’s name and password once. Users of domain-joined computers then get single sign-on.")} />
          <Radio value="read" label={t("Synchronise accounts only")} description={t("For Active Directory, Open Directory or another LDAP directory. Requires an account with read access. Kerberos sign-in also requires a keytab.")} />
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
    mutationFn: () => request<SetupLook>("post", "/setup/directory-look", { host: answers.host.trim(), directory: { ...toMembership(answers), mail_domain: answers.mail_domain.trim(), administrator: answers.name } } satisfies SetupLookRequest),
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
      <TextInput label={t("Active Directory domain")} description={t("The DNS name, such as ad.example.com")} required {...plain} value={directory.directory_domain}
        onChange={(e) => place({ directory_domain: e.currentTarget.value })} error={fieldError(error, "directory.domain")} />
      <TextInput label={t("Administrator")} description={t("Any user who is allowed to create computer accounts")} required {...plain} value={membership.user}
        onChange={(e) => by({ user: e.currentTarget.value })} error={fieldError(error, "directory.join.user")} />
      <PasswordInput label={t("Password")} description={t("Used once and not stored")} required autoComplete="off" value={membership.password}
        onChange={(e) => by({ password: e.currentTarget.value })} error={fieldError(error, "directory.join.password")} />
      <TextInput label={t("Search base")} description={t("For example, OU=Staff. Leave empty to synchronise the whole domain.")} {...plain} value={directory.base}
        onChange={(e) => place({ base: e.currentTarget.value })} error={fieldError(error, "directory.base")} />
      <TextInput label={t("User filter")} description={t("An LDAP filter. Leave empty to include all users.")} {...plain} value={directory.user_filter}
        onChange={(e) => place({ user_filter: e.currentTarget.value })} error={fieldError(error, "directory.user_filter")} />
      <div><Anchor component="button" type="button" size="sm" onClick={() => setMore(!more)} aria-expanded={more}>{t("Advanced options")}</Anchor></div>
      <Collapse expanded={more}>
        <Stack>
          <Textarea label={t("Domain controllers")} description={t("One per line. Leave empty to discover them through DNS.")} autosize minRows={1} {...plain} value={directory.controllers}
            onChange={(e) => place({ controllers: e.currentTarget.value })} />
          <JoinProtectionSelect value={membership.tls} set={(tls) => by({ tls })} />
          <Textarea label={t("Additional host names")} description={t("Names that clients use in addition to this node’s host name, one per line")} autosize minRows={1} {...plain} value={membership.names}
            onChange={(e) => by({ names: e.currentTarget.value })} error={fieldError(error, "directory.join.names")} />
          <TextInput label={t("Computer account name")} placeholder="POSTHOUSE" {...plain} value={membership.computer} onChange={(e) => by({ computer: e.currentTarget.value })}
            error={fieldError(error, "directory.join.computer")} />
          <Switch label={t("Take over an existing computer account with this name")} checked={membership.replace} onChange={(e) => by({ replace: e.currentTarget.checked })} />
          <TextInput label={t("Container")} description={t("For example, OU=Servers. Leave empty to use the default container.")} {...plain} value={membership.ou} onChange={(e) => by({ ou: e.currentTarget.value })}
            error={fieldError(error, "directory.join.ou")} />
        </Stack>
      </Collapse>
      {certificate && (
        <Alert color="yellow" variant="light" title={t("The domain controller’s certificate was not issued by a trusted CA")}>
          <Stack gap="xs">
            <Text size="sm" className="wrap">{t("Issued to {subject} by {issuer}. Compare this fingerprint with the one on the domain controller. The password has not been sent.", { subject: certificate.subject, issuer: certificate.issuer })}</Text>
            <Code block className="pre">{certificate.fingerprint}</Code>
            <Checkbox label={t("The fingerprints match: trust this certificate")} checked={membership.trust === certificate.fingerprint}
              onChange={(e) => by({ trust: e.currentTarget.checked ? certificate.fingerprint : "" })} />
          </Stack>
        </Alert>
      )}
      <Group><Button variant="default" onClick={() => look.mutate()} loading={look.isPending}>{t("Test connection")}</Button></Group>
      <ProblemAlert error={look.error} />
      {ready && <Alert color="green" variant="light" role="status" title={t("Ready to join")}>{t("The node joins the Active Directory domain in the last step of the setup.")} {look.data?.sealed && t("Kerberos sealing encrypts the connection without a certificate.")}</Alert>}
      {ready && look.data?.preview && <Preview preview={look.data.preview} />}
      {ready && look.data?.preview_problem && <Alert color="yellow" variant="light" title={t("The accounts cannot be previewed")}>{said(look.data.preview_problem)}</Alert>}
    </>
  );
}

function Read({ answers, set, error }: StepProps) {
  const by = (changed: Partial<MembershipForm>) => set({ ...answers, membership: { ...answers.membership, ...changed } });
  const test = useMutation({
    mutationFn: () => request<SetupPreview>("post", "/setup/directory-test", { ...directoryInput(answers.directory), mail_domain: answers.mail_domain.trim(), administrator: answers.name } satisfies SetupDirectory & { mail_domain: string; administrator: string }),
  });
  return (
    <>
      <DirectoryFields form={answers.directory} set={(directory) => { test.reset(); set({ ...answers, directory }); }} readOnly={false}
        error={test.error ?? error} />
      {answers.directory.kind !== "active_directory" && (
        <>
          <TextInput label={t("Kerberos realm administrator")} description={t("Used to create the service keys for Kerberos sign-in")} autoCapitalize="none" spellCheck={false} autoComplete="off"
            value={answers.membership.user} onChange={(e) => by({ user: e.currentTarget.value })} error={fieldError(error, "directory.join.user")} />
          <PasswordInput label={t("Realm administrator’s password")} description={t("Used once and not stored. Leave empty to upload a keytab later.")} autoComplete="off"
            value={answers.membership.password} onChange={(e) => by({ password: e.currentTarget.value })} />
        </>
      )}
      <Group><Button variant="default" onClick={() => test.mutate()} loading={test.isPending}>{t("Test and preview")}</Button></Group>
      <ProblemAlert error={test.error} />
      {test.data && <Preview preview={test.data} />}
    </>
  );
}
