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
      about="One address for several people, and one place to give them rights. Groups may contain groups."
      kind="groups"
      add="Add a group"
      load={(query) => api("get", "/groups", { query })}
      columns={[
        { title: "Name", cell: (group) => group.name, by: "name" },
        { title: "Address", cell: (group) => group.mail || "—", by: "mail" },
        { title: "Members", cell: (group) => group.member_count, by: "members" },
        { title: "Kind", cell: (group) => (group.mapped ? "Directory" : "Local"), by: "origin" },
        { title: "Administers", cell: (group) => (group.rights === "none" ? "—" : rightsLabel(group.rights)), by: "rights" },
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
  { value: "anyone", label: "Everybody, from outside too" },
  { value: "inside", label: "Whoever signs on here" },
  { value: "members", label: "Its members" },
];

/** Who may write to a group. One of a directory can follow what that says. */
function sendersFor(before?: Detail) {
  if (!before?.mapped) {
    return SENDERS;
  }
  const now = SENDERS.find((one) => one.value === before.senders)?.label ?? "Some people";
  const there = before.senders_decided_here ? "What the directory says" : `What the directory says: ${now.toLowerCase()}`;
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
        <RemoveButton what={before.name} consequence="Its members stay, and lose the rights that the group gave them." onRemoved={close}
          remove={() => api("delete", "/groups/{id}", { at: { id: before.id } })} />
      )}>
      <Stack>
        <AccountFields form={account} set={setAccount} before={before} error={save.error} readOnly={readOnly} nameLabel="Name"
          withAddresses="One in each line. Without an address the group gets no mail." />
        <People title="Members" add="Add a member" none="No members" people={members} set={setMembers} readOnly={readOnly || Boolean(before?.mapped)}
          self={before?.id} />
        {before && <Group><ExportButton group={before} label="Save the members as a table" /></Group>}
        <Select label="Members may administer" data={RIGHTS} value={rights} allowDeselect={false} disabled={readOnly}
          onChange={(value) => setRights((value ?? "none") as Schemas["RightsName"])} />
        <Select label="Who may write to it" data={sendersFor(before)} value={senders} allowDeselect={false} disabled={readOnly}
          onChange={(value) => setSenders((value ?? "anyone") as Schemas["Senders"])} />
        <Switch label="Members have mail of their own domain only" description="They neither send to others nor get mail from them" checked={inside} disabled={readOnly}
          onChange={(e) => setInside(e.currentTarget.checked)} />
        <Switch label="Members may send mail as the group" description="With its addresses as sender" checked={sendAs} disabled={readOnly}
          onChange={(e) => setSendAs(e.currentTarget.checked)} />
        <PublishedSwitch form={account} set={setAccount} readOnly={readOnly} />
      </Stack>
    </Editor>
  );
}
