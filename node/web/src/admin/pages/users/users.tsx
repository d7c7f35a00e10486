import { Badge, Button, Checkbox, NumberInput, Select, Stack, Switch, Tabs, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { AccountFields, AccountsPage, accountForm, accountInput, newAccount, PublishedSwitch } from "../../parts/accounts";
import { Editor } from "../../../shared/parts/editor";
import { ExportButton } from "../../parts/export";
import { ProblemAlert } from "../../../shared/parts/feedback";
import { Keeping } from "../../parts/keeping";
import { newPerson, PersonFields } from "../../parts/person";
import { MoveOut } from "../../../shared/parts/move-out";
import { Bin } from "../../../shared/parts/bin/bin";
import { Calendars } from "../../../shared/parts/sharing/calendars";
import { MailFolders } from "../../../shared/parts/sharing/mail-folders";
import { RIGHTS, rightsLabel, useRights } from "../../../shared/session";
import { LIVE } from "../cluster/cluster";
import { MailboxPlace } from "../cluster/mailbox";
import { Photo } from "./photo";
import { RemoveUser, Successor } from "./remove";
import { SeveralEditor } from "./several";
import { NewPassword, saveSignOn, SignOn, type SignOnForm } from "./sign-on";
import { useTemplates } from "./templates";

type User = Schemas["UserView"];

/** Days without a sign-on after which somebody may have left. */
const IDLE = 90;

export function UsersPage() {
  return (
    <AccountsPage<User>
      title="Users"
      about="Every user has a mailbox. Users from an external directory are added automatically."
      kind="users"
      add="Add a user"
      more={<ImportLinks />}
      filter={`No sign-in for ${IDLE} days`}
      load={(query, idle) => api("get", "/users", { query: { ...query, idle_days: idle ? IDLE : undefined } })}
      columns={[
        { title: "Name", cell: (user) => user.display_name || user.name, by: "display_name" },
        { title: "Address", cell: (user) => user.mail, by: "mail" },
        { title: "Source", cell: (user) => (user.mapped ? "Directory" : "Local"), by: "origin" },
        { title: "Status", cell: (user) => <StateBadge user={user} />, by: "state" },
        { title: "Last sign-in", cell: (user) => (user.last_sign_on ? when(user.last_sign_on) : "—"), by: "last_sign_on" },
        { title: "Admin role", cell: (user) => (user.effective_rights === "none" ? "—" : rightsLabel(user.effective_rights)), by: "rights" },
      ]}
      editor={(opened, close) => (opened.id ? <ExistingUser id={opened.id} close={close} /> : <UserEditor close={close} />)}
      several={(chosen, close, done) => <SeveralEditor users={chosen} close={close} done={done} />}
    />
  );
}

function ImportLinks() {
  return (
    <>
      <Button component={Link} to="/templates" variant="default">Templates</Button>
      <Button component={Link} to="/import" variant="default">Import</Button>
      <ExportButton />
    </>
  );
}

function StateBadge({ user }: { user: User }) {
  if (user.purpose !== "person") return <Badge color="blue" variant="light">{user.purpose === "shared" ? "shared mailbox" : "public folders"}</Badge>;
  return user.enabled ? (
    <Badge color="green" variant="light">enabled</Badge>
  ) : (
    <Badge color="gray" variant="light" title={user.disabled_because}>{user.successor ? "being deleted" : "disabled"}</Badge>
  );
}

export function ExistingUser({ id, close, tab }: { id: string; close: () => void; tab?: "sharing" }) {
  const query = useQuery({ queryKey: ["users", id], queryFn: () => api("get", "/users/{id}", { at: { id } }), gcTime: 0, refetchOnMount: "always",
    refetchInterval: (now) => (now.state.data?.successor ? LIVE : false) });
  // The form is initialised once, so it must not start from a cached version.
  if (!query.data || !query.isFetchedAfterMount) {
    return <Editor title="User" opened onClose={close}>{query.error ? <ProblemAlert error={query.error} /> : <Text>Loading …</Text>}</Editor>;
  }
  return <UserEditor before={query.data} close={close} first={tab} />;
}

/** The stored values that saving the dialog overwrites, in a form that can be compared. */
function editableFields(user: User): string {
  return JSON.stringify([accountForm(user), user.person, user.rights, user.quota_bytes, user.quota_items, user.own_domain_only, user.max_message_bytes]);
}

function UserEditor({ before, close, first }: { before?: User; close: () => void; first?: "sharing" }) {
  const rights = useRights();
  const queries = useQueryClient();
  const readOnly = !rights.changeAccounts;
  const [account, setAccount] = useState(before ? accountForm(before) : newAccount);
  const [person, setPerson] = useState<Schemas["PersonView"]>(before?.person ?? newPerson);
  const [own, setOwn] = useState<Schemas["RightsName"]>(before?.rights ?? "none");
  const [quota, setQuota] = useState<number | string>(before?.quota_bytes == null ? "" : before.quota_bytes / 1048576);
  const [items, setItems] = useState<number | string>(before?.quota_items ?? "");
  const [inside, setInside] = useState(before?.own_domain_only ?? false);
  const [largest, setLargest] = useState<number | string>(before?.max_message_bytes ? before.max_message_bytes / 1048576 : "");
  const [password, setPassword] = useState("");
  const [mustChange, setMustChange] = useState(false);
  const [template, setTemplate] = useState<string | null>(null);
  const [tab, setTab] = useState<string | null>(readOnly ? "account" : first ?? "account");
  // A tab loads its data when it is first opened. It then stays mounted, so that Save includes its input.
  const [visited, setVisited] = useState([tab]);
  const [signOn, setSignOn] = useState<SignOnForm>({ password: "" });
  // This is the version of the user that the form is based on; `before` follows refetches.
  const [base, setBase] = useState(before);
  const templates = useTemplates().data ?? [];
  const save = useMutation({
    mutationFn: async () => {
      const body = {
        ...accountInput(account),
        person,
        rights: own,
        quota_bytes: quota === "" ? null : Math.round(Number(quota) * 1048576),
        quota_items: items === "" ? null : Number(items),
        own_domain_only: inside,
        max_message_bytes: largest === "" ? null : Math.round(Number(largest) * 1048576),
      };
      if (!base) {
        await api("post", "/users", { body: { ...body, password: password || null, template, must_change_password: mustChange && password !== "" } });
        return;
      }
      const at = { id: base.id };
      // A new photo or state also advances `changed`. Only a change to the fields of this form is a conflict.
      const current = await api("get", "/users/{id}", { at });
      const { changed } = editableFields(current) === editableFields(base) ? current : base;
      const saved = await api("put", "/users/{id}", { at, body: { ...body, changed } });
      // If the next step fails, a second attempt must start from this version, which has the old address after a rename.
      setBase(saved);
      setAccount(accountForm(saved));
      await saveSignOn(saved, signOn);
    },
    // Some of the requests may have succeeded.
    onError: () => void queries.invalidateQueries({ queryKey: ["users"] }),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  const title = before ? before.display_name || before.name : "Add a user";
  return (
    <Editor title={title} opened onClose={close} busy={save.isPending} error={save.error} onSave={readOnly ? undefined : () => save.mutate()}
      extra={before && !readOnly && before.removable && <RemoveUser user={before} onRemoved={close} />}>
      {before && <Successor user={before} />}
      <Tabs value={tab} onChange={(next) => { setTab(next); setVisited([...visited, next]); }} keepMounted keepMountedMode="display-none">
        <Tabs.List>
          <Tabs.Tab value="account">Account</Tabs.Tab>
          <Tabs.Tab value="person">Contact</Tabs.Tab>
          <Tabs.Tab value="limits">Rights and limits</Tabs.Tab>
          {before && !readOnly && <Tabs.Tab value="sign-on">Sign-in</Tabs.Tab>}
          {before && !readOnly && <Tabs.Tab value="sharing">Sharing</Tabs.Tab>}
          {before && !readOnly && <Tabs.Tab value="bin">Recoverable items</Tabs.Tab>}
          {before && <Tabs.Tab value="clean-out">Retention</Tabs.Tab>}
          {before && rights.full && <Tabs.Tab value="mailbox">Mailbox</Tabs.Tab>}
        </Tabs.List>
        <Tabs.Panel value="account" pt="md">
          <Stack>
            <AccountFields form={account} set={setAccount} before={before} error={save.error} readOnly={readOnly} nameLabel="Username"
              nameHelp={before ? "If you rename the user, the old address keeps working." : "This is also the part of the email address before the @."}
              withAddresses="One per line: a name in the same domain, or a full address. The first is the primary address." />
            {!before && <NewPassword password={password} set={setPassword} name={account.name} error={save.error} />}
            {!before && password !== "" && (
              <Checkbox label="Require password change at first sign-in" checked={mustChange} onChange={(e) => setMustChange(e.currentTarget.checked)} />
            )}
            {!before && templates.length > 0 && (
              <Select label="Template" description="The template provides values for the fields that you leave empty." placeholder="none" clearable value={template} onChange={setTemplate}
                data={templates.map((one) => ({ value: one.id, label: one.name }))} />
            )}
            <PublishedSwitch form={account} set={setAccount} readOnly={readOnly} />
          </Stack>
        </Tabs.Panel>
        <Tabs.Panel value="person" pt="md">
          <Stack>
            {before && <Photo user={before} readOnly={readOnly || before.mapped} />}
            <PersonFields person={person} set={setPerson} readOnly={readOnly || Boolean(before?.mapped)} error={save.error} />
          </Stack>
        </Tabs.Panel>
        <Tabs.Panel value="limits" pt="md">
          <Stack>
            <Select label="Admin role" data={RIGHTS} value={own} allowDeselect={false} disabled={readOnly}
              onChange={(value) => setOwn((value ?? "none") as Schemas["RightsName"])} />
            {before && before.effective_rights !== before.rights && (
              <Text size="sm" c="dimmed">Effective role, including groups: {rightsLabel(before.effective_rights)}.</Text>
            )}
            <NumberInput label="Mailbox quota (MB)" placeholder="default" value={quota} onChange={setQuota} min={0} readOnly={readOnly}
              description={`0 means unlimited.${before ? ` Used: ${bytes(before.used_bytes)} in ${before.used_items ?? "—"} messages.` : ""}`} />
            <NumberInput label="Maximum number of messages" placeholder="unlimited" value={items} onChange={setItems} min={0} allowDecimal={false} readOnly={readOnly} />
            <NumberInput label="Maximum outgoing message size (MB)" placeholder="default" value={largest} onChange={setLargest} min={0} readOnly={readOnly} />
            <Switch label="Restrict mail to the user’s own domain" description="The user cannot send mail to other domains or receive mail from them." checked={inside} disabled={readOnly}
              onChange={(e) => setInside(e.currentTarget.checked)} />
            {before?.effective_own_domain_only && !before.own_domain_only && (
              <Text size="sm" c="dimmed">One of the user’s groups restricts mail to the user’s own domain.</Text>
            )}
          </Stack>
        </Tabs.Panel>
        {before && !readOnly && (
          <Tabs.Panel value="sign-on" pt="md">{visited.includes("sign-on") && <SignOn user={before} form={signOn} set={setSignOn} error={save.error} />}</Tabs.Panel>
        )}
        {before && !readOnly && (
          <Tabs.Panel value="sharing" pt="md">
            {visited.includes("sharing") && (
              <Stack gap="lg">
                <MailFolders home={`/users/${before.id}`} kind={before.purpose} />
                <Calendars home={`/users/${before.id}`} />
                <MoveOut of={`/mailboxes/${before.id}`} title="Export" text="Download the mail, calendars and contacts as one ZIP file. The export is recorded in the audit log." />
              </Stack>
            )}
          </Tabs.Panel>
        )}
        {before && !readOnly && <Tabs.Panel value="bin" pt="md">{tab === "bin" && <Bin home={`/users/${before.id}`} />}</Tabs.Panel>}
        {before && <Tabs.Panel value="clean-out" pt="md">{visited.includes("clean-out") && <Keeping at={`/users/${before.id}`} readOnly={readOnly} />}</Tabs.Panel>}
        {before && rights.full && <Tabs.Panel value="mailbox" pt="md">{visited.includes("mailbox") && <MailboxPlace user={before} />}</Tabs.Panel>}
      </Tabs>
    </Editor>
  );
}
