import { Alert, Badge, Button, Checkbox, CloseButton, Code, Group, Paper, Select, Stack, Switch, Text, Textarea, TextInput, Title, VisuallyHidden } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ComponentType, type ReactElement, type ReactNode, useState } from "react";

import { Base, useHeld } from "../api/base";
import { request, type Schemas } from "../api/client";
import { appearance } from "../appearance";
import { t } from "../language";
import { ConfirmButton } from "../parts/confirm-button";
import { folderTitle } from "../parts/bin/common";
import { Conditions, inWords, NEW_CONDITION } from "../parts/conditions";
import { Editor } from "../parts/editor";
import { Empty, fieldError, Loaded, ProblemAlert } from "../parts/feedback";
import { useDraft, useSection, useUnsavedWarning } from "../parts/form";
import { Listing } from "../parts/listing";
import { focusMoveButton, MoveButtons, moved } from "../parts/move-buttons";
import { Page } from "../parts/page";
import { noProof, type Proof, ProofFields } from "../parts/proof";
import { Senders } from "../parts/senders";
import { type Home, OWN } from "../parts/sharing/home";
import { awayOf, AwayPeriod, type PeriodInputs } from "./away-period";
import { FolderSelect } from "./folder-select";

type Rules = Schemas["UserRules"];
type Rule = Schemas["UserRule"];
type Away = Schemas["OutOfOffice"];
type Action = Schemas["UserRuleAction"];
export interface ReplyFieldProps { label: string; away: Away; change: (next: Partial<Away>) => void }

const ACTIONS: { value: Action["do"]; label: string; asks?: string }[] = [
  { value: "move", label: t("Move to folder"), asks: t("Folder") },
  { value: "copy", label: t("Copy to folder"), asks: t("Folder") },
  { value: "read", label: t("Mark as read") },
  { value: "flag", label: t("Mark as important") },
  { value: "forward", label: t("Forward a copy"), asks: t("Address") },
  { value: "delete", label: t("Delete the message") },
];

export function useOwnRules(home: Home = OWN) {
  const queries = useQueryClient();
  const sorting = useQuery({ queryKey: ["own-rules", home], queryFn: () => request<Schemas["UserRulesView"]>("get", `${home}/rules`), staleTime: 0 });
  const save = useMutation({
    /** `shown` is the part that the user started from. The other part is kept as the server has it. */
    mutationFn: ({ shown, ...changes }: Partial<Rules> & { confirmation?: Proof; shown: Partial<Rules> }) => {
      const rules = { ...sorting.data?.rules, ...shown };
      return request<Schemas["UserRulesView"]>("put", `${home}/rules`, { ...rules, ...changes }, new Base({ rules }, { part: "rules" }));
    },
    onSuccess: (saved) => queries.setQueryData(["own-rules", home], saved),
  });
  return { sorting, save };
}

/** `sender` opens the editor with a new rule for this address. */
export function SortingPage({ rulesOnly, sender, home = OWN, mailboxSelect, ScriptAlert = CustomScriptAlert }: {
  rulesOnly?: boolean; sender?: string; home?: Home; mailboxSelect?: ReactNode; ScriptAlert?: ComponentType<{ view: Schemas["UserRulesView"] }>;
}) {
  const { sorting, save } = useOwnRules(home);
  return (
    <Page title={t("Mail rules")} about={t("Rules run on the server, even when your computer is off.")}>
      {mailboxSelect}
      <Loaded key={home} query={sorting}>
        {(found) => (
          <Stack gap="lg">
            <ScriptAlert view={found} />
            {!rulesOnly && <AwayForm before={awayOf(found)} stored={found.rules.away} busy={save.isPending} save={(away, shown) => save.mutateAsync({ away, shown: { away: shown } })} />}
            {appearance().allow?.rules !== false && (
              <RuleList home={home} sender={sender} rules={found.rules.rules ?? []} busy={save.isPending} error={save.error} reset={save.reset} save={(rules, confirmation, shown) => save.mutateAsync({ rules, confirmation, shown: { rules: shown } })} />
            )}
          </Stack>
        )}
      </Loaded>
      <Senders key={`${home}/senders`} of={home} load={() => request("get", `${home}/senders`)} save={(body, base) => request("put", `${home}/senders`, body, base)}
        text={home === OWN
          ? t("These lists apply only to you. Mail from blocked senders goes to Junk, and mail from safe senders does not. Moving a message into or out of Junk also trains the spam filter.")
          : t("These lists apply to the selected mailbox. Mail from blocked senders goes to Junk, and mail from safe senders does not.")} />
    </Page>
  );
}

export function CustomScriptAlert({ view }: { view: Schemas["UserRulesView"] }) {
  if (!view.by_hand) return null;
  return (
    <Alert color="yellow" variant="light" title={t("The custom Sieve script {name} is active", { name: view.by_hand })}>
      <Stack gap="xs"><Text size="sm">{t("Saving here deactivates that script but does not delete it.")}</Text><Code block className="wrap">{view.text}</Code></Stack>
    </Alert>
  );
}

export function AwayForm(props: { before: Away; stored?: Away; busy: boolean; periodInputs?: PeriodInputs; ReplyField?: ComponentType<ReplyFieldProps>; save: (away: Away, shown?: Away) => Promise<unknown> }) {
  const [away, setAway, changed] = useDraft<Away>(props.before);
  const save = useMutation({ mutationFn: (next: Away): Promise<unknown> => props.save(next, shown) });
  const unsaved = changed && !(save.isSuccess && save.variables === away);
  const shown: Away | undefined = useHeld(props.stored, unsaved);
  const inPageForm = useSection(unsaved, () => save.mutateAsync(away));
  useUnsavedWarning(unsaved && !inPageForm);
  const fields = <AwayFields before={props.before} away={away} set={setAway} periodInputs={props.periodInputs} ReplyField={props.ReplyField} />;
  if (inPageForm) return <Paper withBorder p="md"><Stack>{fields}</Stack></Paper>;
  return (
    <Paper withBorder p="md" component="form" onSubmit={(event) => { event.preventDefault(); save.mutate(away); }}>
      <Stack>
        {fields}
        <ProblemAlert error={save.error} />
        <Group><Button type="submit" loading={props.busy}>{t("Save")}</Button>{save.isSuccess && !unsaved && <Text size="sm" role="status">{t("Saved")}</Text>}</Group>
      </Stack>
    </Paper>
  );
}

const PlainReplyField = ({ label, away, change }: ReplyFieldProps): ReactElement => <Textarea label={label} required autosize minRows={4} value={away.text ?? ""} onChange={(e) => change({ text: e.currentTarget.value })} />;

export function AwayFields({ before, away, set, periodInputs, ReplyField = PlainReplyField }: {
  before: Away; away: Away; set: (away: Away) => void; periodInputs?: PeriodInputs; ReplyField?: ComponentType<ReplyFieldProps>;
}) {
  const [apart, setApart] = useDraft(Boolean(before.outside));
  const change = (next: Partial<Away>) => set({ ...away, ...next });
  return (
    <>
      <Group justify="space-between">
        <Title order={2} size="h4">{t("Out of office")}</Title>
        <Switch label={t("Send automatic replies")} checked={away.enabled ?? false} onChange={(e) => change({ enabled: e.currentTarget.checked })} />
      </Group>
      {away.enabled && (
        <>
          <AwayPeriod away={away} change={change} inputs={periodInputs} />
          <TextInput label={t("Subject")} description={t("Leave blank to use the original subject")} value={away.subject ?? ""} onChange={(e) => change({ subject: e.currentTarget.value })} />
          <ReplyField label={apart ? t("Reply to colleagues") : t("Reply text")} away={away} change={change} />
          <Checkbox label={t("Reply only to colleagues")} checked={away.colleagues_only ?? false} onChange={(e) => change({ colleagues_only: e.currentTarget.checked })} />
          {!away.colleagues_only && (
            <Checkbox label={t("Different reply for external senders")} checked={apart} onChange={(e) => { setApart(e.currentTarget.checked); if (!e.currentTarget.checked) change({ outside: "" }); }} />
          )}
          {apart && !away.colleagues_only && (
            <Textarea label={t("Reply to external senders")} autosize minRows={4} value={away.outside ?? ""} onChange={(e) => change({ outside: e.currentTarget.value })} />
          )}
          <Text size="sm" c="dimmed">{t("Each sender gets at most one reply a day. Mailing lists and automated senders get none.")}</Text>
        </>
      )}
    </>
  );
}

export function RuleList(props: { home: Home; sender?: string; rules: Rule[]; busy: boolean; error: unknown; reset: () => void; save: (rules: Rule[], confirmation: Proof | undefined, shown: Rule[]) => Promise<unknown> }) {
  const [opened, setOpened] = useState<number | null>(props.sender ? -1 : null);
  const [sender, setSender] = useState(props.sender);
  const rules = useHeld(props.rules, opened !== null);
  const put = async (at: number, rule: Rule | null, confirmation?: Proof) => {
    const next = at < 0 ? [...rules, ...(rule ? [rule] : [])] : rules.flatMap((one, index) => (index === at ? (rule ? [rule] : []) : [one]));
    await props.save(next, confirmation, rules);
    setOpened(null);
  };
  const nameAt = (at: number) => rules[at].name || t("(no name)");
  const move = useMutation({
    mutationFn: async ({ at, by }: { at: number; by: number }) => {
      // The error is shown below the list, and not in the next editor.
      await props.save(moved(rules, at, by), undefined, rules).finally(props.reset);
      focusMoveButton(at + by, by);
      return t("{name} is now rule {position} of {count}.", { name: nameAt(at), position: at + by + 1, count: rules.length });
    },
  });
  return (
    <Paper withBorder p="md">
      <Stack>
        <Group justify="space-between">
          <Title order={2} size="h4">{t("Rules")}</Title>
          <Button variant="default" onClick={() => { setSender(undefined); setOpened(-1); }}>{t("Add a rule")}</Button>
        </Group>
        {rules.length === 0 ? <Empty title={t("There are no rules")}>{t("All mail is delivered to the inbox.")}</Empty> : (
          <Listing label={t("Rules")} rows={rules.map((rule, at) => ({ rule, at }))} rowKey={({ at }) => at} onOpen={({ at }) => setOpened(at)}
            columns={[
              { title: t("Rule"), cell: ({ rule }) => rule.name || t("(no name)") },
              { title: t("If"), cell: ({ rule }) => inWords(rule.conditions ?? [], rule.any ?? false) },
              { title: t("Then"), cell: ({ rule }) => (rule.disabled ? <Badge variant="light" color="gray">{t("off")}</Badge> : (rule.actions ?? []).map(doing).join("; ")) },
              ...(rules.length < 2 ? [] : [{
                title: t("Order"),
                cell: ({ at }: { at: number }) => <MoveButtons name={nameAt(at)} at={at} count={rules.length} onMove={(by) => move.isPending || move.mutate({ at, by })} />,
              }]),
            ]} />
        )}
        <ProblemAlert error={move.error} />
        <VisuallyHidden aria-live="polite">{move.data}</VisuallyHidden>
        {opened !== null && (
          <RuleEditor key={opened} home={props.home} sender={sender} before={rules[opened]} busy={props.busy} error={props.error} close={() => { props.reset(); setOpened(null); }} save={(rule, confirmation) => void put(opened, rule, confirmation).catch(() => undefined)} />
        )}
      </Stack>
    </Paper>
  );
}

function doing(action: Action): string {
  const label = ACTIONS.find((one) => one.value === action.do)?.label ?? action.do;
  return "with" in action ? `${label}: ${action.do === "forward" ? action.with : folderTitle(action.with)}` : label;
}

function RuleEditor(props: { home: Home; sender?: string; before?: Rule; busy: boolean; error: unknown; close: () => void; save: (rule: Rule | null, confirmation?: Proof) => void }) {
  const [rule, setRule] = useState<Rule>(props.before ?? {
    id: null, name: props.sender ?? "", disabled: false, any: false, conditions: [{ ...NEW_CONDITION, text: props.sender ?? "" }], actions: [{ do: "move", with: "" }], go_on: false, even_junk: false,
  });
  const [entered, setProof] = useState<Proof>();
  // The server asks for the password only for a new external forward, and not just after a sign-in.
  const proof = entered ?? (fieldError(props.error, "confirmation") ? noProof : undefined);
  const actions = rule.actions ?? [];
  const setAction = (at: number, action: Action | null) => setRule({ ...rule, actions: actions.flatMap((one, index) => (index === at ? (action ? [action] : []) : [one])) });
  const make = (kind: Action["do"], text: string): Action => (ACTIONS.find((one) => one.value === kind)?.asks ? { do: kind, with: text } : { do: kind }) as Action;
  return (
    <Editor title={props.before?.name || t("Add a rule")} opened onClose={props.close} busy={props.busy} onSave={() => { setProof(proof); props.save(rule, proof); }}
      extra={props.before && <ConfirmButton label={t("Remove")} onConfirm={() => props.save(null)} />}>
      <TextInput label={t("Name")} value={rule.name ?? ""} onChange={(e) => setRule({ ...rule, name: e.currentTarget.value })} data-autofocus />
      <Title order={3} size="h5">{t("If")}</Title>
      <Conditions conditions={rule.conditions ?? []} any={rule.any ?? false} onChange={(conditions, any) => setRule({ ...rule, conditions, any })} />
      <Title order={3} size="h5">{t("Then")}</Title>
      <Stack gap="xs">
        {actions.map((action, at) => {
          const asks = ACTIONS.find((one) => one.value === action.do)?.asks;
          const text = "with" in action ? action.with : "";
          return (
            <Group key={`${at} ${actions.length}`} gap="xs" align="flex-start">
              <Select aria-label={t("Action")} flex="1 1 14rem" data={ACTIONS} value={action.do} allowDeselect={false} onChange={(value) => setAction(at, make((value ?? "move") as Action["do"], (value === "forward") === (action.do === "forward") ? text : ""))} />
              {(action.do === "move" || action.do === "copy") && <FolderSelect home={props.home} value={text} onChange={(name) => setAction(at, make(action.do, name))} />}
              {action.do === "forward" && <TextInput aria-label={asks} placeholder={asks} flex="1 1 10rem" value={text} onChange={(e) => setAction(at, make(action.do, e.currentTarget.value))} />}
              <CloseButton mt={4} aria-label={t("Remove this action")} onClick={() => setAction(at, null)} />
            </Group>
          );
        })}
        <Group><Button variant="default" size="compact-sm" onClick={() => setRule({ ...rule, actions: [...actions, { do: "read" }] })}>{t("Add action")}</Button></Group>
      </Stack>
      <Checkbox label={t("Continue with other rules")} checked={rule.go_on ?? false} onChange={(e) => setRule({ ...rule, go_on: e.currentTarget.checked })} />
      <Checkbox label={t("Also apply to junk mail")} checked={rule.even_junk ?? false} onChange={(e) => setRule({ ...rule, even_junk: e.currentTarget.checked })} />
      <Switch label={t("Enabled")} checked={!rule.disabled} onChange={(e) => setRule({ ...rule, disabled: !e.currentTarget.checked })} />
      {proof && <ProofFields proof={proof} set={setProof} withCode={false} error={props.error} />}
      <ProblemAlert error={props.error} />
    </Editor>
  );
}
