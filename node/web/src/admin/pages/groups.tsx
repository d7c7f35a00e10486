import { Group, Select, Stack, Switch, Textarea } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useNavigate, useSearch } from "@tanstack/react-router";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { lines } from "../../shared/format";
import { t } from "../../shared/language";
import { AccountFields, AccountsPage, accountForm, accountInput, newAccount, PublishedSwitch } from "../parts/accounts";
import { AddressFields, useAddresses } from "../parts/addresses";
import { Editor } from "../../shared/parts/editor";
import { ExportButton } from "../parts/export";
import { useFound } from "../parts/found";
import { useTakeOver } from "../parts/override";
import { GroupFolderField } from "../parts/group-folder";
import { chosenAccount, People } from "../parts/people";
import { RemoveButton } from "../../shared/parts/remove";
import { rightsLabel, useRights } from "../../shared/session";
import { ForAccount, useRoleChoices } from "../parts/permissions";
import { type Condition, ConditionFields } from "./groups/condition";
import { DeletionConsequence, exportGroupList, GroupRowMenu, KIND_LABELS, KindFilter, SENDER_LABELS } from "./groups/list-parts";

type Detail = Schemas["GroupDetail"];

/** `open` is the id of a group whose dialog is shown. */
export function groupsPageSearch(search: Record<string, unknown>): { open?: string } {
  return typeof search.open === "string" ? { open: search.open } : {};
}

export function GroupsPage() {
  const { open } = useSearch({ from: "/shell/groups" });
  const navigate = useNavigate();
  return (
    <>
      <GroupList />
      {open && <Existing key={open} id={open} close={() => void navigate({ to: "/groups", replace: true })} />}
    </>
  );
}

function GroupList() {
  return (
    <AccountsPage<Schemas["GroupView"]>
      title={t("Groups")}
      about={t("A group distributes mail to its members and can grant them rights. Groups can be nested.")}
      kind="groups"
      add={t("Add a group")}
      filters={(state) => <KindFilter {...state} />}
      load={(query, { kind }) => api("get", "/groups", { query: { ...query, kind: kind as Schemas["GroupKind"] | undefined } })}
      rowMenu={(group) => <GroupRowMenu group={group} />}
      exportList={exportGroupList}
      columns={[
        { title: t("Name"), cell: (group) => group.name, by: "name" },
        { title: t("Address"), cell: (group) => group.mail || "—", by: "mail" },
        { title: t("Members"), cell: (group) => group.member_count, by: "members" },
        { title: t("Type"), cell: (group) => KIND_LABELS[group.kind] },
        { title: t("Source|origin"), cell: (group) => (group.mapped ? t("Directory") : t("Local")), by: "origin" },
        { title: t("Admin role"), cell: (group) => (group.rights === "none" ? "—" : rightsLabel(group.rights)), by: "rights" },
      ]}
      editor={(opened, close) => (opened.id ? <Existing id={opened.id} close={close} /> : <GroupEditor close={close} />)}
    />
  );
}

function Existing({ id, close }: { id: string; close: () => void }) {
  const found = useFound("groups", id, (at) => api("get", "/groups/{id}", { at }), t("Group"), close);
  return found.data ? <ForAccount id={id}><GroupEditor before={found.data} close={close} /></ForAccount> : found.waiting;
}

const SENDERS = Object.entries(SENDER_LABELS).map(([value, label]) => ({ value, label }));

const MEMBERSHIP = [
  { value: "static", label: t("Static: members are added by hand") },
  { value: "dynamic", label: t("Dynamic: a condition selects the members") },
];

/** Who may write to a group. One of a directory can follow what that says. */
function sendersFor(before?: Detail) {
  if (!before?.mapped) {
    return SENDERS;
  }
  const now = SENDERS.find((one) => one.value === before.senders)?.label ?? t("Specific senders");
  const there = before.senders_decided_here ? t("Use the directory’s setting") : t("Use the directory’s setting: {setting}", { setting: now.charAt(0).toLowerCase() + now.slice(1) });
  return [{ value: "directory", label: there }, ...SENDERS];
}

function GroupEditor({ before, close }: { before?: Detail; close: () => void }) {
  const queries = useQueryClient();
  const readOnly = !useRights().changeAccounts;
  const [account, setAccount] = useState(before ? accountForm(before) : newAccount);
  const addresses = useAddresses(account, before);
  const [members, setMembers] = useState((before?.members ?? []).map((member) => chosenAccount(member, member.kind)));
  const [rights, setRights] = useState<Schemas["AdminRole"]>(before?.rights ?? "none");
  const roles = useRoleChoices(rights);
  const [inside, setInside] = useState(before?.own_domain_only ?? false);
  const [sendAs, setSendAs] = useState(before?.members_may_send_as ?? false);
  const [senders, setSenders] = useState<Schemas["GroupSenderPolicy"]>(before?.mapped && !before.senders_decided_here ? "directory" : before?.senders ?? "anyone");
  const [senderAccounts, setSenderAccounts] = useState((before?.sender_accounts ?? []).map((sender) => chosenAccount(sender, sender.kind)));
  const [externalSenders, setExternalSenders] = useState((before?.named_senders.external ?? []).join("\n"));
  const [isDynamic, setDynamic] = useState(before?.kind === "dynamic");
  const [condition, setCondition] = useState<Condition>(before?.condition ?? {});
  const canBeDynamic = !before || before.kind === "static" || before.kind === "dynamic";
  const takeOver = useTakeOver();
  const save = useMutation({
    mutationFn: () => {
      const body = {
        ...accountInput(account, before), ...addresses.input, members: isDynamic ? [] : members.map((member) => member.id), rights, own_domain_only: inside, members_may_send_as: sendAs, senders,
        named_senders: senders === "some" ? { accounts: senderAccounts.map((sender) => sender.id), external: lines(externalSenders) } : undefined,
        condition: isDynamic ? condition : null,
      };
      return takeOver.send((take_over) => (before ? api("put", "/groups/{id}", { at: { id: before.id }, body: { ...body, take_over } }) : api("post", "/groups", { body: { ...body, take_over } })));
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={before ? before.name : t("Add a group")} opened onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => save.mutate()}
      extra={before && !readOnly && !before.mapped && (
        <RemoveButton label={t("Delete group")} what={before.name} consequence={<DeletionConsequence id={before.id} />} onRemoved={close}
          remove={() => api("delete", "/groups/{id}", { at: { id: before.id } })} />
      )}>
      <Stack>
        <AccountFields form={account} set={setAccount} before={before} error={save.error} readOnly={readOnly} nameLabel={t("Name")} movable={before?.kind !== "mailing_list"}>
          <AddressFields state={addresses} error={save.error} readOnly={readOnly} />
        </AccountFields>
        {canBeDynamic && (
          <Select label={t("Group type")} data={MEMBERSHIP} value={isDynamic ? "dynamic" : "static"} allowDeselect={false} disabled={readOnly}
            description={isDynamic && before?.kind === "static" && before.member_count > 0 ? t("The matching users replace the current members.") : undefined}
            onChange={(value) => setDynamic(value === "dynamic")} />
        )}
        {isDynamic ? <ConditionFields condition={condition} set={setCondition} readOnly={readOnly} /> : (
          <People title={t("Members")} add={t("Add a member")} none={t("No members")} people={members} set={setMembers} readOnly={readOnly || Boolean(before?.mapped)}
            self={before?.id} />
        )}
        {before && <Group><ExportButton group={before} label={t("Export members (CSV)")} /></Group>}
        {before && <GroupFolderField id={before.id} label={t("Also deliver to this public folder")} readOnly={readOnly} />}
        <Select label={t("Admin role of members")} data={roles} value={rights} allowDeselect={false} disabled={readOnly || (isDynamic && rights === "none")}
          description={isDynamic ? t("A dynamic group cannot confer an admin role.") : undefined}
          onChange={(value) => setRights((value ?? "none") as Schemas["AdminRole"])} />
        <Select label={t("Allowed senders")} data={sendersFor(before)} value={senders} allowDeselect={false} disabled={readOnly}
          onChange={(value) => setSenders((value ?? "anyone") as Schemas["GroupSenderPolicy"])} />
        {senders === "some" && (
          <>
            <People title={t("Named senders")} add={t("Add a sender")} none={t("No user or group may send")} kinds={["user", "group"]} people={senderAccounts} set={setSenderAccounts} readOnly={readOnly} />
            <Textarea label={t("External senders")} description={t("One address or domain per line. Their mail must pass aligned DKIM or SPF.")} value={externalSenders} readOnly={readOnly}
              autosize minRows={2} autoCapitalize="none" spellCheck={false} onChange={(e) => setExternalSenders(e.currentTarget.value)} />
          </>
        )}
        <Switch label={t("Restrict members’ mail to their own domain")} description={t("Members cannot send mail to other domains or receive mail from them.")} checked={inside} disabled={readOnly}
          onChange={(e) => setInside(e.currentTarget.checked)} />
        <Switch label={t("Grant members Send As permission")} description={t("Members can use the group’s addresses as the sender.")} checked={sendAs} disabled={readOnly}
          onChange={(e) => setSendAs(e.currentTarget.checked)} />
        <PublishedSwitch form={account} set={setAccount} readOnly={readOnly} />
      </Stack>
      {takeOver.dialog}
    </Editor>
  );
}
