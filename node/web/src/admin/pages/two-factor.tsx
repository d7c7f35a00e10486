// The policy that requires two-factor authentication, and the users who have yet to set it up.

import { Button, List, NumberInput, Stack, Switch, Text, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { useBase } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { when } from "../../shared/format";
import { t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { Empty, fieldError, Loaded } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";
import { type ChosenGroup, GroupChoice } from "../parts/group-choice";

type Policy = Schemas["TwoFactorPolicyView"];

export function TwoFactorPage(): ReactNode {
  const policy = useQuery({ queryKey: ["two-factor-policy"], queryFn: () => api("get", "/two-factor-policy") });
  const [editing, setEditing] = useState(false);
  return (
    <Page title={t("Two-factor policy")} about={t("After the grace period, these users need an authenticator app or a passkey in the browser, and app passwords in mail clients.")}
      actions={useRights().full && <Button disabled={!policy.data} onClick={() => setEditing(true)}>{t("Change")}</Button>}>
      <Loaded query={policy}>{(found) => <Summary policy={found} />}</Loaded>
      {editing && policy.data && <PolicyEditor before={policy.data} close={() => setEditing(false)} />}
    </Page>
  );
}

function Summary({ policy }: { policy: Policy }): ReactNode {
  const requirements = [
    { id: "everyone", name: t("All users"), enforced_from: policy.everyone },
    { id: "administrators", name: t("All administrators"), enforced_from: policy.administrators },
    ...policy.groups,
  ].flatMap(({ enforced_from: from, ...scope }) => (typeof from === "number" ? [{ ...scope, from }] : []));
  if (requirements.length === 0) return <Empty title={t("Two-factor authentication is optional for all users")} />;
  return (
    <Stack>
      <List>{requirements.map(({ id, name, from }) => <List.Item key={id}>{t("{name}: required from {time}", { name: name || t("deleted group"), time: when(from) })}</List.Item>)}</List>
      <Title order={2} size="h4">{t("Users without a second factor: {n}", { n: policy.unenrolled_total })}</Title>
      {policy.unenrolled.length > 0 && (
        <>
          <Text size="sm" c="dimmed" maw={640}>{t("Their passwords stop working in mail clients at the time shown. They must then set up an authenticator app when they next sign in with a browser.")}</Text>
          <Listing label={t("Users")} rows={policy.unenrolled} rowKey={(user) => user.id}
            columns={[{ title: t("User name"), cell: (user) => user.name }, { title: t("Required from"), cell: (user) => when(user.enforced_from) }]} />
        </>
      )}
    </Stack>
  );
}

function PolicyEditor({ before, close }: { before: Policy; close: () => void }): ReactNode {
  const base = useBase(before);
  const queries = useQueryClient();
  const [everyone, setEveryone] = useState(typeof before.everyone === "number");
  const [administrators, setAdministrators] = useState(typeof before.administrators === "number");
  const [groups, setGroups] = useState<ChosenGroup[]>(before.groups.filter((group) => group.name !== ""));
  // The default keeps every running grace period, because the server applies the earlier of the old and the new deadline.
  const latest = Math.max(before.everyone ?? 0, before.administrators ?? 0, ...before.groups.map((group) => group.enforced_from));
  const [days, setDays] = useState<number | string>(() => Math.max(14, Math.ceil((latest - Date.now()) / 86_400_000)));
  const [allowKerberos, setAllowKerberos] = useState(before.allow_kerberos);
  const save = useMutation({
    mutationFn: () => api("put", "/two-factor-policy", { body: { everyone, administrators, groups: groups.map((group) => group.id), grace_days: Number(days), allow_kerberos: allowKerberos }, base }),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={t("Two-factor policy")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => days !== "" && save.mutate()}>
      <Switch label={t("Require it of all users")} checked={everyone} onChange={(e) => setEveryone(e.currentTarget.checked)} />
      <Switch label={t("Require it of administrators")} checked={administrators} onChange={(e) => setAdministrators(e.currentTarget.checked)} />
      <GroupChoice label={t("Require it of the members of these groups")} groups={groups} set={setGroups} error={fieldError(save.error, "groups")} />
      <NumberInput label={t("Grace period in days")} description={t("With 0, sessions without a second factor end immediately, which can include yours. An existing requirement is never postponed.")}
        min={0} max={365} allowDecimal={false} hideControls required value={days} onChange={setDays} error={fieldError(save.error, "grace_days")} />
      <Switch label={t("Let mail and calendar clients sign in with Kerberos")} description={t("A password is sufficient to obtain a ticket, unless the domain requires Windows Hello or smart cards. Browsers always ask for the second factor.")}
        checked={allowKerberos} onChange={(e) => setAllowKerberos(e.currentTarget.checked)} />
    </Editor>
  );
}
