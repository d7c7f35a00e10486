import { Badge, Button, Group, NumberInput, Paper, Select, Stack, Switch, Text, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { Conditions, inWords, NEW_CONDITION } from "../../shared/parts/conditions";
import { Editor } from "../../shared/parts/editor";
import { Empty, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { ScriptForm } from "../parts/script";
import { Senders } from "../../shared/parts/senders";
import { useRights } from "../../shared/session";

type Rule = Schemas["MailRule"];

const DECISIONS = [
  { value: "take", label: "Take it, whatever else is said of it" },
  { value: "junk", label: "Put it into Junk" },
  { value: "refuse", label: "Refuse it; the sender is told" },
  { value: "rate", label: "Add points to its rating" },
];

const OF_FILES: Record<string, string> = { take: "Let the file through", rate: "Mark it, and add points to its rating" };
const decisions = (forFiles: boolean) => DECISIONS.map((one) => ({ ...one, label: (forFiles && OF_FILES[one.value]) || one.label }));

export function FilterPage() {
  const readOnly = !useRights().full;
  return (
    <Page title="Junk and viruses" about="Your lists and rules are above the rating, whose settings follow below them.">
      <Senders of="all" readOnly={readOnly} load={() => api("get", "/senders")} save={(body) => api("put", "/senders", { body })}
        text="For everybody. Each domain and each user has lists of his own as well." />
      <Rules readOnly={readOnly} />
      <Paper withBorder p="md">
        <ScriptForm of="all" label="Script for everybody's mail" readOnly={readOnly} load={() => api("get", "/script")} save={(body) => api("put", "/script", { body })} />
      </Paper>
    </Page>
  );
}

function Rules({ readOnly }: { readOnly: boolean }) {
  const queries = useQueryClient();
  const rules = useQuery({ queryKey: ["mail-rules"], queryFn: () => api("get", "/mail-rules") });
  const [opened, setOpened] = useState<number | null>(null);
  const save = useMutation({
    mutationFn: (next: Rule[]) => api("put", "/mail-rules", { body: { rules: next } }),
    onSuccess: (saved) => {
      setOpened(null);
      queries.setQueryData(["mail-rules"], saved);
    },
  });
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Group justify="space-between">
          <Title order={2} size="h4">Rules for mail from outside</Title>
          {!readOnly && <Button variant="default" onClick={() => setOpened(-1)}>Add a rule</Button>}
        </Group>
        <Text size="sm">The first rule that takes, refuses or puts into Junk ends the list. A rule that names an attachment decides about such files alone, in place of the setting; it can be for sent mail, too.</Text>
        <Loaded query={rules}>
          {(found) => {
            const all = found.rules;
            const put = (at: number, rule: Rule | null) => {
              const next = at < 0 ? [...all, ...(rule ? [rule] : [])] : all.flatMap((one, index) => (index === at ? (rule ? [rule] : []) : [one]));
              save.mutate(next);
            };
            return (
              <Stack>
                {all.length === 0 ? <Empty title="There are no rules" /> : (
                  <Listing label="Rules" rows={all.map((rule, at) => ({ rule, at }))} rowKey={({ at }) => at} onOpen={({ at }) => setOpened(at)}
                    columns={[
                      { title: "Rule", cell: ({ rule }) => rule.name },
                      { title: "If", cell: ({ rule }) => `${rule.sent ? "Sent from here: " : ""}${inWords(rule.conditions ?? [], rule.any ?? false)}` },
                      { title: "Then", cell: ({ rule }) => <Then rule={rule} /> },
                    ]} />
                )}
                {opened !== null && (
                  <RuleEditor key={opened} before={all[opened]} readOnly={readOnly} busy={save.isPending} error={save.error} close={() => { save.reset(); setOpened(null); }}
                    save={(rule) => put(opened, rule)} />
                )}
              </Stack>
            );
          }}
        </Loaded>
      </Stack>
    </Paper>
  );
}

function Then({ rule }: { rule: Rule }) {
  if (rule.disabled) return <Badge variant="light" color="gray">off</Badge>;
  if (rule.decision === "rate") return <>{((rule.points ?? 0) / 10).toFixed(1)} points</>;
  return <>{decisions((rule.conditions ?? []).some((one) => one.field === "attachment")).find((one) => one.value === rule.decision)?.label}</>;
}

function RuleEditor(props: { before?: Rule; readOnly: boolean; busy: boolean; error: unknown; close: () => void; save: (rule: Rule | null) => void }) {
  const [rule, setRule] = useState<Rule>(props.before ?? { name: "", disabled: false, sent: false, any: false, conditions: [NEW_CONDITION], decision: "junk", points: 30 });
  const forFiles = (rule.conditions ?? []).some((one) => one.field === "attachment");
  return (
    <Editor title={props.before?.name ?? "Add a rule"} opened onClose={props.close} busy={props.busy} onSave={props.readOnly ? undefined : () => props.save({ ...rule, sent: forFiles && rule.sent })}
      extra={props.before && !props.readOnly && <Button variant="default" color="red" onClick={() => props.save(null)}>Remove</Button>}>
      <TextInput label="Name" required value={rule.name ?? ""} readOnly={props.readOnly} onChange={(e) => setRule({ ...rule, name: e.currentTarget.value })} data-autofocus />
      <Conditions administrator conditions={rule.conditions ?? []} any={rule.any ?? false} readOnly={props.readOnly} onChange={(conditions, any) => setRule({ ...rule, conditions, any })} />
      {forFiles && <Switch label="For mail that your users and devices send" description="Your people are then its sender, and what would go into Junk is marked." checked={rule.sent ?? false}
        disabled={props.readOnly} onChange={(e) => setRule({ ...rule, sent: e.currentTarget.checked })} />}
      <Select label="What is done" data={decisions(forFiles)} value={rule.decision ?? "take"} allowDeselect={false} readOnly={props.readOnly}
        onChange={(value) => setRule({ ...rule, decision: (value ?? "take") as Rule["decision"] })} />
      {rule.decision === "rate" && (
        <NumberInput label="Points" description="Less than 0 speaks for it. From 6 on a message goes into Junk." min={-100} max={100} decimalScale={1} value={(rule.points ?? 0) / 10} readOnly={props.readOnly}
          onChange={(value) => setRule({ ...rule, points: Math.round(Number(value) * 10) })} />
      )}
      <Switch label="In use" checked={!rule.disabled} disabled={props.readOnly} onChange={(e) => setRule({ ...rule, disabled: !e.currentTarget.checked })} />
      <ProblemAlert error={props.error} />
    </Editor>
  );
}
