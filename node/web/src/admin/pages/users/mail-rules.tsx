// A user's forwarding, out-of-office reply and mail rules, as an administrator edits them.

import { Fieldset, Paper, Stack, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";

import { awayOf } from "../../../shared/account/away-period";
import { AwayFields, RuleList } from "../../../shared/account/sorting";
import { Base, useHeld } from "../../../shared/api/base";
import { api, Problem, type Schemas } from "../../../shared/api/client";
import { isSame } from "../../../shared/api/merge";
import { t } from "../../../shared/language";
import { Loaded } from "../../../shared/parts/feedback";
import { useDraft, useSection } from "../../../shared/parts/form";
import { CustomScript } from "./custom-script";
import { Forwarding } from "./forwarding";

type View = Schemas["UserRulesView"];

interface Parts {
  rules: Schemas["UserRule"][];
  away: Schemas["OutOfOffice"];
}

const partsOf = (view: View): Parts => ({ rules: view.rules.rules, away: awayOf(view) });

/** Stores some parts. The others are read again first, because the user may have changed them in the meantime. */
function useSaveParts(id: string) {
  const queries = useQueryClient();
  return useMutation({
    mutationFn: async ({ shown, ...parts }: Partial<Parts> & { shown: Partial<Parts> }) => {
      const view = await api("get", "/users/{id}/rules", { at: { id } });
      const current = partsOf(view);
      // The list is stored as a whole, so an outdated copy would undo the user's changes.
      if ((Object.keys(parts) as (keyof Parts)[]).some((name) => !isSame(current[name], shown[name]))) {
        throw new Problem(409, "conflict", t("The rules have been changed since this page was loaded."), t("Reload the page and repeat your change."));
      }
      return api("put", "/users/{id}/rules", { at: { id }, body: { ...current, ...parts }, base: new Base(view, { part: "rules" }) });
    },
    onSuccess: (saved) => queries.setQueryData(["users", id, "rules"], saved),
  });
}

export function MailRules({ id, readOnly }: { id: string; readOnly: boolean }) {
  const query = useQuery({ queryKey: ["users", id, "rules"], queryFn: () => api("get", "/users/{id}/rules", { at: { id } }), gcTime: 0 });
  return (
    <Fieldset variant="unstyled" disabled={readOnly} miw={0}>
      <Stack gap="lg">
        <Forwarding id={id} />
        <Loaded query={query}>{(view) => <Form id={id} view={view} />}</Loaded>
      </Stack>
    </Fieldset>
  );
}

function Form({ id, view }: { id: string; view: View }) {
  const stored = partsOf(view);
  const [away, setAway, awayChanged] = useDraft(stored.away);
  const shownAway = useHeld(stored.away, awayChanged);
  const saveAway = useSaveParts(id);
  const saveRules = useSaveParts(id);
  // The next edit starts from the stored form of this one.
  useSection(awayChanged, async () => setAway(awayOf(await saveAway.mutateAsync({ away, shown: { away: shownAway } }))));
  return (
    <Stack gap="lg">
      <Text size="sm" c="dimmed">{t("The following settings are the user’s own, and the user can change them in webmail.")}</Text>
      <CustomScript userId={id} view={view} />
      <Paper withBorder p="md"><Stack><AwayFields before={stored.away} away={away} set={setAway} /></Stack></Paper>
      <RuleList home={`/users/${id}`} rules={stored.rules} busy={saveRules.isPending} error={saveRules.error} reset={saveRules.reset} save={(rules, _, shown) => saveRules.mutateAsync({ rules, shown: { rules: shown } })} />
    </Stack>
  );
}
