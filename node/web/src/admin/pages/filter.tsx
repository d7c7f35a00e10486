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
  { value: "take", label: "Accept regardless of spam score" },
  { value: "junk", label: "Deliver to Junk" },
  { value: "refuse", label: "Reject (the sender is notified)" },
  { value: "rate", label: "Adjust the spam score" },
];

const OF_FILES: Record<string, string> = { take: "Allow the attachment", rate: "Mark the message and adjust the spam score" };
const decisions = (forFiles: boolean) => DECISIONS.map((one) => ({ ...one, label: (forFiles && OF_FILES[one.value]) || one.label }));

export function FilterPage() {
  const readOnly = !useRights().full;
  return (
    <Page title="Spam and antivirus" about="Sender lists and mail flow rules take precedence over the spam score. The spam filter and antivirus settings are further down this page.">
      <Senders of="all" readOnly={readOnly} load={() => api("get", "/senders")} save={(body) => api("put", "/senders", { body })}
        text="These lists apply to all users. Each domain and each user also has separate lists." />
      <Rules readOnly={readOnly} />
      <Paper withBorder p="md">
        <ScriptForm of="all" label="Global Sieve script" readOnly={readOnly} load={() => api("get", "/script")} save={(body) => api("put", "/script", { body })} />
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
          <Title order={2} size="h4">Mail flow rules</Title>
          {!readOnly && <Button variant="default" onClick={() => setOpened(-1)}>Add a rule</Button>}
        </Group>
        <Text size="sm">Rules apply to external mail, in order. Processing stops at the first rule that accepts, rejects or delivers to Junk. A rule with an attachment condition affects only the matching files and overrides the attachment settings for them. It can also be set to apply to outgoing mail.</Text>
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
                      { title: "Conditions", cell: ({ rule }) => `${rule.sent ? "Outgoing mail: " : ""}${inWords(rule.conditions ?? [], rule.any ?? false)}` },
                      { title: "Action", cell: ({ rule }) => <Then rule={rule} /> },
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
  if (rule.disabled) return <Badge variant="light" color="gray">disabled</Badge>;
  if (rule.decision === "rate") return <>Adjust the spam score by {((rule.points ?? 0) / 10).toFixed(1)}</>;
  return <>{decisions((rule.conditions ?? []).some((one) => one.field === "attachment")).find((one) => one.value === rule.decision)?.label}</>;
}

function RuleEditor(props: { before?: Rule; readOnly: boolean; busy: boolean; error: unknown; close: () => void; save: (rule: Rule | null) => void }) {
  const [rule, setRule] = useState<Rule>(props.before ?? { name: "", disabled: false, sent: false, any: false, conditions: [NEW_CONDITION], decision: "junk", points: 30 });
  const forFiles = (rule.conditions ?? []).some((one) => one.field === "attachment");
  return (
    <Editor title={props.before?.name ?? "Add a rule"} opened onClose={props.close} busy={props.busy} onSave={props.readOnly ? undefined : () => props.save({ ...rule, sent: forFiles && rule.sent })}
      extra={props.before && !props.readOnly && <Button variant="default" color="red" onClick={() => props.save(null)}>Delete rule</Button>}>
      <TextInput label="Name" required value={rule.name ?? ""} readOnly={props.readOnly} onChange={(e) => setRule({ ...rule, name: e.currentTarget.value })} data-autofocus />
      <Conditions administrator conditions={rule.conditions ?? []} any={rule.any ?? false} readOnly={props.readOnly} onChange={(conditions, any) => setRule({ ...rule, conditions, any })} />
      {forFiles && <Switch label="Apply to outgoing mail from your users and devices" description="Sender conditions then refer to your users, and mail is marked instead of being delivered to Junk." checked={rule.sent ?? false}
        disabled={props.readOnly} onChange={(e) => setRule({ ...rule, sent: e.currentTarget.checked })} />}
      <Select label="Action" data={decisions(forFiles)} value={rule.decision ?? "take"} allowDeselect={false} readOnly={props.readOnly}
        onChange={(value) => setRule({ ...rule, decision: (value ?? "take") as Rule["decision"] })} />
      {rule.decision === "rate" && (
        <NumberInput label="Score adjustment" description="A negative value lowers the spam score. By default, a message with a score of 6 or more is delivered to Junk." min={-100} max={100} decimalScale={1} value={(rule.points ?? 0) / 10} readOnly={props.readOnly}
          onChange={(value) => setRule({ ...rule, points: Math.round(Number(value) * 10) })} />
      )}
      <Switch label="Enabled" checked={!rule.disabled} disabled={props.readOnly} onChange={(e) => setRule({ ...rule, disabled: !e.currentTarget.checked })} />
      <ProblemAlert error={props.error} />
    </Editor>
  );
}
