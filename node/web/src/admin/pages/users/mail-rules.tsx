// A user's forwarding, out-of-office reply and mail rules, as an administrator edits them.

import { Fieldset, Paper, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";

import { awayOf } from "../../../shared/account/away-period";
import { AwayFields, RuleList } from "../../../shared/account/sorting";
import { Base, useHeld } from "../../../shared/api/base";
import { api, Problem, type Schemas } from "../../../shared/api/client";
import { isSame } from "../../../shared/api/merge";
import { lines } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Loaded } from "../../../shared/parts/feedback";
import { useDraft, useSection } from "../../../shared/parts/form";
import { CustomScript } from "./custom-script";

type Rule = Schemas["UserRule"];
type View = Schemas["UserRulesView"];

/** Forwarding is stored as a first rule that forwards every message and lets the other rules run. The user sees it among the rules in webmail. */
interface Parts {
  forwardTo: string[];
  /** The name of the existing forwarding rule, which the user may have chosen. */
  forwardingName?: string;
  rules: Rule[];
  away: Schemas["OutOfOffice"];
}

function isForwarding(rule: Rule): boolean {
  const forwardsOnly = rule.actions.every((action) => action.do === "forward");
  return forwardsOnly && rule.conditions.length === 0 && rule.go_on && !rule.disabled && !rule.even_junk;
}

function split(view: View): Parts {
  const { rules } = view.rules;
  const away = awayOf(view);
  const [first, ...others] = rules;
  if (!first || !isForwarding(first)) return { forwardTo: [], rules, away };
  return { forwardTo: first.actions.flatMap((action) => (action.do === "forward" ? [action.with] : [])), forwardingName: first.name, rules: others, away };
}

function join({ forwardTo, forwardingName = t("Forwarding"), rules, away }: Parts): Schemas["UserRules"] {
  const actions = forwardTo.map((address) => ({ do: "forward" as const, with: address }));
  const forwarding: Rule = { name: forwardingName, conditions: [], any: false, actions, go_on: true, disabled: false, even_junk: false };
  return { rules: forwardTo.length > 0 ? [forwarding, ...rules] : rules, away };
}

/** Stores some parts. The others are read again first, because the user may have changed them in the meantime. */
function useSaveParts(id: string) {
  const queries = useQueryClient();
  return useMutation({
    mutationFn: async ({ shown, ...parts }: Partial<Parts> & { shown: Partial<Parts> }) => {
      const view = await api("get", "/users/{id}/rules", { at: { id } });
      const current = split(view);
      // The list is stored as a whole, so an outdated copy would undo the user's changes.
      if ((Object.keys(parts) as (keyof Parts)[]).some((name) => !isSame(current[name], shown[name]))) {
        throw new Problem(409, "conflict", t("The rules have been changed since this page was loaded."), t("Reload the page and repeat your change."));
      }
      return api("put", "/users/{id}/rules", { at: { id }, body: join({ ...current, ...parts }), base: new Base(view, { part: "rules" }) });
    },
    onSuccess: (saved) => queries.setQueryData(["users", id, "rules"], saved),
  });
}

export function MailRules({ id, readOnly }: { id: string; readOnly: boolean }) {
  const query = useQuery({ queryKey: ["users", id, "rules"], queryFn: () => api("get", "/users/{id}/rules", { at: { id } }), gcTime: 0 });
  return <Loaded query={query}>{(view) => <Fieldset variant="unstyled" disabled={readOnly} miw={0}><Form id={id} view={view} /></Fieldset>}</Loaded>;
}

function Form({ id, view }: { id: string; view: View }) {
  const stored = split(view);
  const [forwardTo, setForwardTo, forwardingChanged] = useDraft(stored.forwardTo.join(", "));
  const [away, setAway, awayChanged] = useDraft(stored.away);
  const shownFields = { forwardTo: useHeld(stored.forwardTo, forwardingChanged), away: useHeld(stored.away, awayChanged) };
  const saveFields = useSaveParts(id);
  const saveRules = useSaveParts(id);
  useSection(forwardingChanged || awayChanged, async () => {
    const saved = split(await saveFields.mutateAsync({ ...(forwardingChanged && { forwardTo: lines(forwardTo) }), ...(awayChanged && { away }), shown: shownFields }));
    // The next edit starts from the stored form of this one.
    setForwardTo(saved.forwardTo.join(", "));
    setAway(saved.away);
  });
  return (
    <Stack gap="lg">
      <CustomScript userId={id} view={view} />
      <Paper withBorder p="md">
        <Stack gap="xs">
          <Title order={2} size="h4">{t("Forwarding")}</Title>
          <TextInput label={t("Forward a copy to")} description={t("Enter full addresses, separated by commas. Leave this field empty to turn forwarding off.")}
            value={forwardTo} onChange={(e) => setForwardTo(e.currentTarget.value)} autoCapitalize="none" spellCheck={false} />
          <Text size="sm" c="dimmed">{t("The messages also stay in the mailbox, and spam is not forwarded. The user can see and change this in webmail.")}</Text>
        </Stack>
      </Paper>
      <Paper withBorder p="md"><Stack><AwayFields before={stored.away} away={away} set={setAway} /></Stack></Paper>
      <RuleList home={`/users/${id}`} rules={stored.rules} busy={saveRules.isPending} error={saveRules.error} reset={saveRules.reset} save={(rules, _, shown) => saveRules.mutateAsync({ rules, shown: { rules: shown } })} />
    </Stack>
  );
}
