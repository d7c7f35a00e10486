import { Badge, Button, Group, NumberInput, Paper, Select, Stack, Switch, Text, TextInput, Title, VisuallyHidden } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { Base, useHeld } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { when } from "../../shared/format";
import { locale, t } from "../../shared/language";
import { ConfirmButton } from "../../shared/parts/confirm-button";
import { Conditions, inWords, NEW_CONDITION } from "../../shared/parts/conditions";
import { Editor } from "../../shared/parts/editor";
import { Empty, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { focusMoveButton, MoveButtons, moved } from "../../shared/parts/move-buttons";
import { Page } from "../../shared/parts/page";
import { MAIL_SCOPES } from "../parts/mail-scopes";
import { ScriptForm } from "../parts/script";
import { useRights } from "../../shared/session";

type Rule = Schemas["MailRule"];

const DECISIONS = [
  { value: "take", label: t("Accept regardless of spam score") },
  { value: "junk", label: t("Deliver to Junk") },
  { value: "hold", label: t("Hold in quarantine") },
  { value: "remove", label: t("Remove the attachment and leave a notice") },
  { value: "refuse", label: t("Reject (the sender is notified)") },
  { value: "rate", label: t("Adjust the spam score") },
  { value: "copy", label: t("Send a copy to an address") },
  { value: "redirect", label: t("Redirect to an address") },
];
const ROUTING_DECISIONS = [{ value: "take", label: t("Accept and skip the following rules") }, ...DECISIONS.filter((one) => ["hold", "refuse", "copy", "redirect"].includes(one.value))];

const OF_FILES: Record<string, string> = { take: t("Allow the attachment"), rate: t("Mark the message and adjust the spam score") };
const decisions = (forFiles: boolean) => DECISIONS.filter((one) => forFiles || one.value !== "remove").map((one) => ({ ...one, label: (forFiles && OF_FILES[one.value]) || one.label }));
const isAttachmentRule = (rule: Rule) => (rule.conditions ?? []).some((one) => ["attachment", "attachment-name", "attachment-type"].includes(one.field ?? ""));
const isInbound = (rule: Rule) => (rule.scope ?? "inbound") === "inbound";
const hasAddress = (rule: Rule) => rule.decision === "copy" || rule.decision === "redirect";
const decisionsFor = (rule: Rule) => (isInbound(rule) ? decisions(isAttachmentRule(rule)) : ROUTING_DECISIONS);

export function MailFlowRulesPage() {
  const readOnly = !useRights().full;
  return (
    <Page title={t("Mail flow rules")} about={t("Mail flow rules apply after the allow and block lists, and take precedence over the spam score.")}>
      <Rules readOnly={readOnly} />
      <Paper withBorder p="md">
        <ScriptForm of="all" label={t("Global Sieve script")} readOnly={readOnly} load={() => api("get", "/script")} save={(body, base) => api("put", "/script", { body, base })} />
      </Paper>
    </Page>
  );
}

function Rules({ readOnly }: { readOnly: boolean }) {
  const queries = useQueryClient();
  const rules = useQuery({ queryKey: ["mail-rules"], queryFn: () => api("get", "/mail-rules") });
  const usage = useQuery({ queryKey: ["mail-rule-use"], queryFn: () => api("get", "/mail-rules/last-use") }).data;
  const lastUse = (rule: Rule): string => {
    const at = new Map(Object.entries(usage?.last_used ?? {})).get(rule.name ?? "");
    if (at !== undefined) return when(at);
    return usage?.unresponsive.length === 0 ? t("Never") : "—";
  };
  const [opened, setOpened] = useState<number | null>(null);
  const shown = useHeld(rules.data, opened !== null);
  const save = useMutation({
    mutationFn: (next: Rule[]) => api("put", "/mail-rules", { body: { rules: next }, base: new Base(shown) }),
    onSuccess: (saved) => {
      setOpened(null);
      queries.setQueryData(["mail-rules"], saved);
    },
  });
  const move = useMove();
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Group justify="space-between">
          <Title order={2} size="h4">{t("Rules")}</Title>
          {!readOnly && <Button variant="default" onClick={() => setOpened(-1)}>{t("Add a rule")}</Button>}
        </Group>
        <Text size="sm">{t("The rules of each scope apply in order. Processing stops at the first rule that accepts, rejects, holds or delivers to Junk. In inbound mail, a rule that filters attachments affects only the matching files. Only a rule with the condition “Attachment is” overrides the attachment settings.")}</Text>
        <Loaded query={rules}>
          {(found) => {
            const all = (shown ?? found).rules;
            const put = (at: number, rule: Rule | null) => {
              const next = at < 0 ? [...all, ...(rule ? [rule] : [])] : all.flatMap((one, index) => (index === at ? (rule ? [rule] : []) : [one]));
              save.mutate(next);
            };
            return (
              <Stack>
                {all.length === 0 ? <Empty title={t("There are no rules")} /> : (
                  <Listing label={t("Rules")} rows={all.map((rule, at) => ({ rule, at }))} rowKey={({ at }) => at} onOpen={({ at }) => setOpened(at)}
                    columns={[
                      { title: t("Rule"), cell: ({ rule }) => rule.name },
                      { title: t("Applies to"), cell: ({ rule }) => (rule.sent ? "—" : MAIL_SCOPES.find((one) => one.value === (rule.scope ?? "inbound"))?.label) },
                      { title: t("Conditions"), cell: ({ rule }) => conditionsOf(rule) },
                      { title: t("Action"), cell: ({ rule }) => <Then rule={rule} /> },
                      { title: t("Last used"), cell: ({ rule }) => lastUse(rule) },
                      ...(readOnly || all.length < 2 ? [] : [{
                        title: t("Order"),
                        cell: ({ at }: { at: number }) => <MoveButtons name={all[at].name ?? ""} count={all.length} at={at} onMove={(by) => move.isPending || move.mutate({ rules: all, at, by })} />,
                      }]),
                    ]} />
                )}
                {usage && usage.unresponsive.length > 0 && <Text size="sm">{t("A rule may have been used more recently on these nodes, which did not respond: {nodes}", { nodes: usage.unresponsive.join(", ") })}</Text>}
                <ProblemAlert error={move.error} />
                <VisuallyHidden aria-live="polite">{move.data}</VisuallyHidden>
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

/** Moves a rule by one position and saves the order. The result is the announcement for screen readers. */
function useMove() {
  const queries = useQueryClient();
  return useMutation({
    mutationFn: async ({ rules, at, by }: { rules: Rule[]; at: number; by: number }) => {
      queries.setQueryData(["mail-rules"], await api("put", "/mail-rules", { body: { rules: moved(rules, at, by) }, base: new Base({ rules }) }));
      focusMoveButton(at + by, by);
      return t("{name} is now rule {position} of {count}.", { name: rules[at].name ?? "", position: at + by + 1, count: rules.length });
    },
  });
}

function conditionsOf(rule: Rule): string {
  const conditions = inWords(rule.conditions ?? [], rule.any ?? false, !isInbound(rule));
  return rule.sent ? t("Outgoing mail: {conditions}", { conditions }) : conditions;
}

function Then({ rule }: { rule: Rule }) {
  if (rule.disabled) return <Badge variant="light" color="gray">{t("disabled")}</Badge>;
  if (rule.decision === "rate") return <>{t("Adjust the spam score by {points}", { points: ((rule.points ?? 0) / 10).toLocaleString(locale, { minimumFractionDigits: 1 }) })}</>;
  return <>{decisionsFor(rule).find((one) => one.value === rule.decision)?.label}{rule.address && `: ${rule.address}`}</>;
}

function RuleEditor(props: { before?: Rule; readOnly: boolean; busy: boolean; error: unknown; close: () => void; save: (rule: Rule | null) => void }) {
  const [rule, setRule] = useState<Rule>(props.before ?? { name: "", disabled: false, sent: false, any: false, conditions: [NEW_CONDITION], decision: "junk", points: 30, scope: "inbound", address: "" });
  const forFiles = isAttachmentRule(rule) && isInbound(rule) && !hasAddress(rule);
  const setScope = (scope: Rule["scope"]) => {
    const isOffered = decisionsFor({ ...rule, scope }).some((one) => one.value === rule.decision);
    setRule({ ...rule, scope, decision: isOffered ? rule.decision : "hold" });
  };
  return (
    <Editor title={props.before?.name ?? t("Add a rule")} opened onClose={props.close} busy={props.busy} onSave={props.readOnly ? undefined : () => props.save({ ...rule, sent: forFiles && rule.sent, scope: rule.scope ?? "inbound", address: hasAddress(rule) ? rule.address : "" })}
      extra={props.before && !props.readOnly && <ConfirmButton label={t("Delete rule")} onConfirm={() => props.save(null)} />}>
      <TextInput label={t("Name")} required value={rule.name ?? ""} readOnly={props.readOnly} onChange={(e) => setRule({ ...rule, name: e.currentTarget.value })} data-autofocus />
      <Select label={t("Applies to")} data={MAIL_SCOPES} value={rule.scope ?? "inbound"} allowDeselect={false} readOnly={props.readOnly} onChange={(value) => setScope(value as Rule["scope"])} />
      <Conditions administrator groupOfSender={!isInbound(rule)} conditions={rule.conditions ?? []} any={rule.any ?? false} readOnly={props.readOnly} onChange={(conditions, any) => setRule({ ...rule, conditions, any })} />
      {forFiles && <Switch label={t("Apply to outgoing mail from your users and devices")} description={t("Sender conditions then refer to your users, and mail is marked instead of being delivered to Junk.")} checked={rule.sent ?? false}
        disabled={props.readOnly} onChange={(e) => setRule({ ...rule, sent: e.currentTarget.checked })} />}
      <Select label={t("Action")} data={decisionsFor(rule)} value={rule.decision ?? "take"} allowDeselect={false} readOnly={props.readOnly}
        onChange={(value) => setRule({ ...rule, decision: (value ?? "take") as Rule["decision"] })} />
      {hasAddress(rule) && <TextInput label={t("Address")} type="email" required value={rule.address ?? ""} readOnly={props.readOnly} onChange={(e) => setRule({ ...rule, address: e.currentTarget.value })} />}
      {rule.decision === "rate" && (
        <NumberInput label={t("Score adjustment")} description={t("A negative value lowers the spam score. By default, a message with a score of 6 or more is delivered to Junk.")} min={-100} max={100} decimalScale={1} value={(rule.points ?? 0) / 10} readOnly={props.readOnly}
          onChange={(value) => setRule({ ...rule, points: Math.round(Number(value) * 10) })} />
      )}
      <Switch label={t("Enabled")} checked={!rule.disabled} disabled={props.readOnly} onChange={(e) => setRule({ ...rule, disabled: !e.currentTarget.checked })} />
      <ProblemAlert error={props.error} />
    </Editor>
  );
}
