import { Badge, Button, Stack, Switch, Text, Textarea, TextInput } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { useBase } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { lines } from "../../shared/format";
import { t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { Empty, fieldError, Loaded } from "../../shared/parts/feedback";
import { type ChosenGroup, GroupChoice } from "../parts/group-choice";
import { Page } from "../../shared/parts/page";
import { RemoveButton } from "../../shared/parts/remove";
import { chosen, ServiceChoice, SERVICES, servicesLabel, ticked } from "../../shared/parts/services";
import { useRights } from "../../shared/session";
import { Sortable } from "../parts/sortable";

type Rule = Schemas["AccessRuleView"];

export function AccessPage() {
  const rules = useQuery({ queryKey: ["access-rules"], queryFn: () => api("get", "/access-rules") });
  const rights = useRights();
  const [opened, setOpened] = useState<{ rule?: Rule } | null>(null);
  return (
    <Page title={t("Access rules")} about={t("Access rules restrict the networks from which users can use each service. If no rule applies, access is allowed from any IP address.")}
      actions={rights.full && <Button onClick={() => setOpened({})}>{t("Add a rule")}</Button>}>
      <Loaded query={rules}>
        {(found) =>
          found.length === 0 ? (
            <Empty title={t("There are no rules")}>{t("All users can use all services from any network.")}</Empty>
          ) : (
            <Sortable label={t("Access rules")} rows={found} rowKey={(rule) => rule.id} onOpen={(rule) => setOpened({ rule })}
              columns={[
                { title: t("Rule"), cell: (rule) => rule.name, by: true },
                { title: t("Applies to"), cell: (rule) => (rule.group ? rule.group_name ?? t("deleted group") : t("All users")), by: true },
                { title: t("Services"), cell: (rule) => servicesLabel(rule.services), by: true },
                { title: t("Allowed networks"), cell: (rule) => rule.networks.join(", ") || t("None|networks"), by: true },
                { title: t("Status"), cell: (rule) => <Badge color={rule.disabled ? "gray" : "green"} variant="light">{rule.disabled ? t("disabled|rule") : t("enabled|rule")}</Badge>, by: (rule) => rule.disabled },
              ]} />
          )
        }
      </Loaded>
      <Text size="sm" c="dimmed" maw={640}>
        {t("If a rule applies to one of a user’s groups, the rules for all users are ignored for that user and service. The client’s IP address must be allowed by at least one applicable rule.")}
      </Text>
      {opened && <RuleEditor before={opened.rule} close={() => setOpened(null)} />}
    </Page>
  );
}

function groupOf(rule?: Rule): ChosenGroup[] {
  return rule?.group ? [{ id: rule.group, name: rule.group_name ?? "" }] : [];
}

function RuleEditor({ before, close }: { before?: Rule; close: () => void }) {
  const base = useBase(before, { listedBy: "id" });
  const queries = useQueryClient();
  const readOnly = !useRights().full;
  const [name, setName] = useState(before?.name ?? "");
  const [ticks, setTicks] = useState(ticked(before?.services ?? [], SERVICES));
  const [group, setGroup] = useState(groupOf(before));
  const [networks, setNetworks] = useState(before?.networks.join("\n") ?? "");
  const [disabled, setDisabled] = useState(before?.disabled ?? false);
  const save = useMutation({
    mutationFn: () => {
      const body = { name: name.trim(), services: chosen(ticks, SERVICES), group: group[0]?.id ?? null, networks: lines(networks), disabled };
      return before ? api("put", "/access-rules/{id}", { at: { id: before.id }, body, base }) : api("post", "/access-rules", { body });
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={before?.name ?? t("Add a rule")} opened onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => ticks.length > 0 && save.mutate()}
      extra={before && !readOnly && (
        <RemoveButton label={t("Delete rule")} what={before.name} consequence={t("Access will be determined by the remaining rules.")} onRemoved={close}
          remove={() => api("delete", "/access-rules/{id}", { at: { id: before.id } })} />
      )}>
      <Stack>
        <TextInput label={t("Name")} required value={name} readOnly={readOnly} onChange={(e) => setName(e.currentTarget.value)} error={fieldError(save.error, "name")} data-autofocus />
        <GroupChoice label={t("Applies to group")} description={t("Includes members of nested groups. Leave empty to apply the rule to all users.")} placeholder={t("All users")} groups={group} set={setGroup} most={1}
          readOnly={readOnly} error={fieldError(save.error, "group")} />
        <ServiceChoice label={t("Services")} of={SERVICES} ticks={ticks} set={setTicks} readOnly={readOnly} error={fieldError(save.error, "services")} />
        <Textarea label={t("Allowed networks")} description={t("One per line, such as 10.0.0.0/8 or 2001:db8::/32. If the list is empty, the rule allows no network.")} value={networks} readOnly={readOnly} autosize minRows={2}
          onChange={(e) => setNetworks(e.currentTarget.value)} error={fieldError(save.error, "networks")} autoCapitalize="none" spellCheck={false} />
        <Switch label={t("Enabled")} description={t("Open sessions that the rule does not allow end immediately.")} checked={!disabled} disabled={readOnly} onChange={(e) => setDisabled(!e.currentTarget.checked)} />
      </Stack>
    </Editor>
  );
}
