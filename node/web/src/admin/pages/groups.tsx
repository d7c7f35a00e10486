import { Group, Select, Stack, Switch } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { AccountFields, AccountsPage, accountForm, accountInput, newAccount, PublishedSwitch } from "../parts/accounts";
import { Editor } from "../../shared/parts/editor";
import { ExportButton } from "../parts/export";
import { useFound } from "../parts/found";
import { chosenAccount, People } from "../parts/people";
import { RemoveButton } from "../../shared/parts/remove";
import { RIGHTS, rightsLabel, useRights } from "../../shared/session";

type Detail = Schemas["GroupDetail"];

export function GroupsPage() {
  return (
    <AccountsPage<Schemas["GroupView"]>
      title="Groups"
      about="A group distributes mail to its members and can grant them rights. Groups can be nested."
      kind="groups"
      add="Add a group"
      load={(query) => api("get", "/groups", { query })}
      columns={[
        { title: "Name", cell: (group) => group.name, by: "name" },
        { title: "Address", cell: (group) => group.mail || "—", by: "mail" },
        { title: "Members", cell: (group) => group.member_count, by: "members" },
        { title: "Source", cell: (group) => (group.mapped ? "Directory" : "Local"), by: "origin" },
        { title: "Admin role", cell: (group) => (group.rights === "none" ? "—" : rightsLabel(group.rights)), by: "rights" },
      ]}
      editor={(opened, close) => (opened.id ? <Existing id={opened.id} close={close} /> : <GroupEditor close={close} />)}
    />
  );
}

function Existing({ id, close }: { id: string; close: () => void }) {
  const found = useFound("groups", id, (at) => api("get", "/groups/{id}", { at }), "Group", close);
  return found.data ? <GroupEditor before={found.data} close={close} /> : found.waiting;
}

const SENDERS = [
  { value: "anyone", label: "Anyone, including external senders" },
  { value: "inside", label: "Authenticated users only" },
  { value: "members", label: "Members only" },
];

/** Who may write to a group. One of a directory can follow what that says. */
function sendersFor(before?: Detail) {
  if (!before?.mapped) {
    return SENDERS;
  }
  const now = SENDERS.find((one) => one.value === before.senders)?.label ?? "Specific senders";
  const there = before.senders_decided_here ? "Use the directory’s setting" : `Use the directory’s setting: ${now.toLowerCase()}`;
  return [{ value: "directory", label: there }, ...SENDERS];
}

function GroupEditor({ before, close }: { before?: Detail; close: () => void }) {
  const queries = useQueryClient();
  const readOnly = !useRights().changeAccounts;
  const [account, setAccount] = useState(before ? accountForm(before) : newAccount);
  const [members, setMembers] = useState((before?.members ?? []).map((member) => chosenAccount(member, member.kind)));
  const [rights, setRights] = useState<Schemas["RightsName"]>(before?.rights ?? "none");
  const [inside, setInside] = useState(before?.own_domain_only ?? false);
  const [sendAs, setSendAs] = useState(before?.members_may_send_as ?? false);
  const [senders, setSenders] = useState<Schemas["Senders"]>(before?.mapped && !before.senders_decided_here ? "directory" : before?.senders ?? "anyone");
  const save = useMutation({
    mutationFn: () => {
      const body = {
        ...accountInput(account, before), members: members.map((member) => member.id), rights, own_domain_only: inside, members_may_send_as: sendAs, senders,
      };
      return before ? api("put", "/groups/{id}", { at: { id: before.id }, body }) : api("post", "/groups", { body });
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={before ? before.name : "Add a group"} opened onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => save.mutate()}
      extra={before && !readOnly && !before.mapped && (
        <RemoveButton label="Delete group" what={before.name} consequence="The members are not deleted, but they lose the rights that this group grants." onRemoved={close}
          remove={() => api("delete", "/groups/{id}", { at: { id: before.id } })} />
      )}>
      <Stack>
        <AccountFields form={account} set={setAccount} before={before} error={save.error} readOnly={readOnly} nameLabel="Name"
          withAddresses="One per line. A group without an address cannot receive mail." />
        <People title="Members" add="Add a member" none="No members" people={members} set={setMembers} readOnly={readOnly || Boolean(before?.mapped)}
          self={before?.id} />
        {before && <Group><ExportButton group={before} label="Export members (CSV)" /></Group>}
        <Select label="Admin role of members" data={RIGHTS} value={rights} allowDeselect={false} disabled={readOnly}
          onChange={(value) => setRights((value ?? "none") as Schemas["RightsName"])} />
        <Select label="Allowed senders" data={sendersFor(before)} value={senders} allowDeselect={false} disabled={readOnly}
          onChange={(value) => setSenders((value ?? "anyone") as Schemas["Senders"])} />
        <Switch label="Restrict members’ mail to their own domain" description="Members cannot send mail to other domains or receive mail from them." checked={inside} disabled={readOnly}
          onChange={(e) => setInside(e.currentTarget.checked)} />
        <Switch label="Grant members Send As permission" description="Members can use the group’s addresses as the sender." checked={sendAs} disabled={readOnly}
          onChange={(e) => setSendAs(e.currentTarget.checked)} />
        <PublishedSwitch form={account} set={setAccount} readOnly={readOnly} />
      </Stack>
    </Editor>
  );
}
