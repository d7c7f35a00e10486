import { Button, Fieldset, Group, Select, SimpleGrid, Stack, Text, TextInput } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { useBase } from "../../../shared/api/base";
import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { useDraft, useSection } from "../../../shared/parts/form";
import { GroupChoice } from "../../parts/group-choice";
import { moveUp, type Rule, ruleKinds } from "./model";
import { pageQuery, Placements } from "./placements";
import { SiteSelect, useHasSeveralSites, useSites } from "./site-select";

interface SourceProps {
  source: Schemas["SourceView"];
  readOnly: boolean;
}

/** Selects the site of the accounts that match no rule. */
export function DefaultSiteSelect(props: { value: string; onChange: (site: string) => void; readOnly?: boolean }) {
  const site = useSites()?.main_site ?? "";
  return (
    <SiteSelect
      {...props}
      label={t("Default site")}
      description={t("For accounts that match no site rule")}
      placeholder={t("none; new mailboxes are created in {site}", { site })}
    />
  );
}

/** The site rules of a directory connection, which the enclosing dialog saves. */
export function SiteRulesPanel({ source, readOnly }: SourceProps) {
  const hasSeveralSites = useHasSeveralSites();
  const query = useQuery({
    queryKey: ["sources", source.id, "sites"],
    queryFn: () => api("get", "/sources/{id}/sites", { at: { id: source.id } }),
  });
  if (!hasSeveralSites && !query.data?.default_site && !query.data?.rules?.length) return null;
  return (
    <Fieldset legend={t("Sites")} miw={0}>
      <Loaded query={query}>{(stored) => <RulesForm source={source} readOnly={readOnly} stored={stored} />}</Loaded>
    </Fieldset>
  );
}

function RulesForm({ source, readOnly, stored }: SourceProps & { stored: Schemas["SiteRulesView"] }) {
  const queries = useQueryClient();
  const [body, setBody, changed] = useDraft(stored);
  const base = useBase(stored, { isEdited: changed });
  const [page, setPage] = useState(1);
  const at = { id: source.id };
  const save = useMutation({
    mutationFn: () => api("put", "/sources/{id}/sites", { at, body, base }),
    onSuccess: () => queries.invalidateQueries(),
  });
  useSection(changed, save.mutateAsync);
  const preview = useMutation({
    mutationFn: (wanted: number) => api("post", "/sources/{id}/sites/preview", { at, body, query: pageQuery(wanted) }),
    onSuccess: (_, wanted) => setPage(wanted),
  });
  const edit = (fields: Partial<typeof body>) => {
    setBody({ ...body, ...fields });
    preview.reset();
  };
  const rules = body.rules ?? [];
  const kinds = ruleKinds(source.kind === "scim");
  return (
    <Stack>
      <Text size="sm">
        {t(
          "The first matching rule determines the site in which a new mailbox is created. Rules never move existing mailboxes.",
        )}
      </Text>
      {rules.map((rule, index) => (
        <Fieldset key={index} legend={t("Rule {number}", { number: index + 1 })} disabled={readOnly}>
          <RuleFields
            rule={rule}
            kinds={kinds}
            onChange={(next) => edit({ rules: rules.map((one) => (one === rule ? next : one)) })}
          />
          <Group gap="xs" mt="xs">
            <Button
              size="xs"
              variant="default"
              disabled={index === 0}
              onClick={() => edit({ rules: moveUp(rules, index) })}
            >
              {t("Move up|rule")}
            </Button>
            <Button size="xs" variant="default" onClick={() => edit({ rules: rules.filter((one) => one !== rule) })}>
              {t("Remove")}
            </Button>
          </Group>
        </Fieldset>
      ))}
      <DefaultSiteSelect
        value={body.default_site ?? ""}
        onChange={(site) => edit({ default_site: site })}
        readOnly={readOnly}
      />
      {!readOnly && (
        <Group>
          <Button
            variant="default"
            onClick={() => edit({ rules: [...rules, { kind: kinds[0].value, value: "", site: "" }] })}
          >
            {t("Add a rule")}
          </Button>
          <Button variant="default" loading={preview.isPending} onClick={() => preview.mutate(1)}>
            {t("Preview sites")}
          </Button>
        </Group>
      )}
      <ProblemAlert error={preview.error} />
      {preview.data && (
        <>
          <Text size="sm" role="status">
            {t("Mailboxes that would be in the wrong site: {misplaced}. Move them under System › Cluster › Moves.", {
              misplaced: preview.data.misplaced,
            })}
          </Text>
          <Placements label={t("Preview sites")} found={preview.data} page={page} onPage={preview.mutate} />
        </>
      )}
    </Stack>
  );
}

interface RuleFieldsProps {
  rule: Rule;
  kinds: ReturnType<typeof ruleKinds>;
  onChange: (rule: Rule) => void;
}

function RuleFields({ rule, kinds, onChange }: RuleFieldsProps) {
  const isUnit = rule.kind === "ou";
  return (
    <Stack gap="xs">
      <SimpleGrid cols={{ base: 1, xs: 2 }}>
        <Select
          label={t("Match by")}
          data={kinds}
          value={rule.kind}
          allowDeselect={false}
          onChange={(kind) => onChange({ kind: kind as Rule["kind"], value: "", site: rule.site })}
        />
        <SiteSelect required value={rule.site} onChange={(site) => onChange({ ...rule, site })} />
      </SimpleGrid>
      {rule.kind === "group" ? (
        <GroupChoice
          label={t("Group")}
          most={1}
          groups={rule.value ? [{ id: rule.value, name: rule.group_name ?? "" }] : []}
          set={([group]) => onChange({ ...rule, value: group?.id ?? "", group_name: group?.name })}
        />
      ) : (
        <TextInput
          label={isUnit ? t("Distinguished name") : t("Pattern|site rule")}
          placeholder={isUnit ? "OU=Hamburg,DC=example,DC=com" : "Hamburg*"}
          spellCheck={false}
          value={rule.value}
          onChange={(event) => onChange({ ...rule, value: event.currentTarget.value })}
        />
      )}
    </Stack>
  );
}
