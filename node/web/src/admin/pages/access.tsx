import { Badge, Button, Stack, Switch, Text, Textarea, TextInput } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { lines } from "../../shared/format";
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
    <Page title="Access rules" about="From which networks people may use which service. Where no rule says anything, every address will do."
      actions={rights.full && <Button onClick={() => setOpened({})}>Add a rule</Button>}>
      <Loaded query={rules}>
        {(found) =>
          found.length === 0 ? (
            <Empty title="There are no rules">Everybody may use every service from everywhere.</Empty>
          ) : (
            <Sortable label="Access rules" rows={found} rowKey={(rule) => rule.id} onOpen={(rule) => setOpened({ rule })}
              columns={[
                { title: "Rule", cell: (rule) => rule.name, by: true },
                { title: "For", cell: (rule) => (rule.group ? rule.group_name ?? "a group that was removed" : "Everybody"), by: true },
                { title: "Services", cell: (rule) => servicesLabel(rule.services), by: true },
                { title: "Only from", cell: (rule) => rule.networks.join(", ") || "Nowhere", by: true },
                { title: "State", cell: (rule) => <Badge color={rule.disabled ? "gray" : "green"} variant="light">{rule.disabled ? "off" : "on"}</Badge>, by: (rule) => rule.disabled },
              ]} />
          )
        }
      </Loaded>
      <Text size="sm" c="dimmed" maw={640}>
        If there is a rule for a group of somebody, only such rules count for that person, and the others do not. An address must be in a network of one of the rules that count.
      </Text>
      {opened && <RuleEditor before={opened.rule} close={() => setOpened(null)} />}
    </Page>
  );
}

function groupOf(rule?: Rule): ChosenGroup[] {
  return rule?.group ? [{ id: rule.group, name: rule.group_name ?? "" }] : [];
}

function RuleEditor({ before, close }: { before?: Rule; close: () => void }) {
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
      return before ? api("put", "/access-rules/{id}", { at: { id: before.id }, body }) : api("post", "/access-rules", { body });
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={before?.name ?? "Add a rule"} opened onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => ticks.length > 0 && save.mutate()}
      extra={before && !readOnly && (
        <RemoveButton what={before.name} consequence="What it alone allowed or forbade is judged by the other rules." onRemoved={close}
          remove={() => api("delete", "/access-rules/{id}", { at: { id: before.id } })} />
      )}>
      <Stack>
        <TextInput label="Name" required value={name} readOnly={readOnly} onChange={(e) => setName(e.currentTarget.value)} error={fieldError(save.error, "name")} data-autofocus />
        <GroupChoice label="For members of the group" description="Members of groups in it too; empty: for everybody" placeholder="Everybody" groups={group} set={setGroup} most={1}
          readOnly={readOnly} error={fieldError(save.error, "group")} />
        <ServiceChoice label="Services" of={SERVICES} ticks={ticks} set={setTicks} readOnly={readOnly} error={fieldError(save.error, "services")} />
        <Textarea label="Only from these networks" description="Such as 10.0.0.0/8 or 2001:db8::/32, one in each line; empty: from nowhere" value={networks} readOnly={readOnly} autosize minRows={2}
          onChange={(e) => setNetworks(e.currentTarget.value)} error={fieldError(save.error, "networks")} autoCapitalize="none" spellCheck={false} />
        <Switch label="The rule is in force" description="Open sessions that it forbids end at once." checked={!disabled} disabled={readOnly} onChange={(e) => setDisabled(!e.currentTarget.checked)} />
      </Stack>
    </Editor>
  );
}
