// The account rules of a directory connection, which the enclosing dialog saves.

import { Button, Fieldset, Group, Stack, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { useBase } from "../../../shared/api/base";
import { api, Problem, type Schemas } from "../../../shared/api/client";
import { plural, t } from "../../../shared/language";
import { Confirm, Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { useDraft, useSection } from "../../../shared/parts/form";
import { Revealed } from "../../parts/revealed";
import { DefaultSiteSelect } from "../sites/site-select";
import { moveUp, type Rule, type Rules, toRequest } from "./model";
import { PAGE_SIZE, RulesPreview, ShorterRetention } from "./preview";
import { RuleFields } from "./rule-fields";

interface SourceProps {
  source: Schemas["SourceView"];
  readOnly: boolean;
}

/** The confirmation for which a save waits, because the rules would delete mail. */
interface Question {
  users: number;
  answer: (isConfirmed: boolean) => void;
}

/** Stands for rules that cannot be read. Saving new ones replaces them. */
const UNREADABLE: Rules = { default_site: "", rules: [] };

export function AccountRulesPanel({ source, readOnly }: SourceProps): ReactElement {
  const query = useQuery({
    queryKey: ["sources", source.id, "rules"],
    queryFn: () => api("get", "/sources/{id}/rules", { at: { id: source.id } }),
  });
  const isUnreadable = query.error instanceof Problem && query.error.code === "unreadable_document";
  return (
    <Fieldset legend={t("Account rules")} miw={0}>
      <Loaded query={isUnreadable ? { ...query, data: UNREADABLE } : query}>
        {(stored) => <RulesForm source={source} readOnly={readOnly} stored={stored} />}
      </Loaded>
    </Fieldset>
  );
}

function RulesForm({ source, readOnly, stored }: SourceProps & { stored: Rules }): ReactElement {
  const queries = useQueryClient();
  const [draft, setDraft, changed] = useDraft(stored);
  const base = useBase(stored, { isEdited: changed });
  const [question, setQuestion] = useState<Question>();
  const request = { at: { id: source.id }, body: toRequest(draft) };
  const preview = useMutation({
    mutationFn: async (page: number) =>
      (
        await api("put", "/sources/{id}/rules", {
          ...request,
          query: { dry_run: true, offset: (page - 1) * PAGE_SIZE, limit: PAGE_SIZE },
        })
      ).preview,
  });
  const isConfirmed = async (): Promise<boolean> => {
    const users = (
      await api("put", "/sources/{id}/rules", { ...request, query: { dry_run: true, limit: 0 } })
    ).preview?.shorter_retention;
    return (
      !users ||
      new Promise<boolean>((answer) => setQuestion({ users, answer })).finally(() =>
        setQuestion(undefined),
      )
    );
  };
  useSection(changed, async () => {
    if (!(await isConfirmed())) return false;
    setDraft(
      await api("put", "/sources/{id}/rules", {
        ...request,
        base: stored === UNREADABLE ? undefined : base,
      }),
    );
    return queries.invalidateQueries();
  });
  const edit = (fields: Partial<Rules>) => {
    setDraft({ ...draft, ...fields });
    preview.reset();
  };
  const rules = draft.rules ?? [];
  const newRule: Rule = { kind: "group", value: "" };
  return (
    <Stack>
      <Text size="sm">
        {t(
          "For each value, the first matching rule that sets it applies. Rules apply again whenever an entry changes. A user’s own setting takes precedence.",
        )}
      </Text>
      {rules.map((rule, index) => (
        <Fieldset
          key={index}
          legend={t("Rule {number}", { number: index + 1 })}
          disabled={readOnly}
          miw={0}
        >
          <RuleFields
            value={rule}
            isScim={source.kind === "scim"}
            change={(fields) =>
              edit({ rules: rules.map((one) => (one === rule ? { ...rule, ...fields } : one)) })
            }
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
            <Button
              size="xs"
              variant="default"
              onClick={() => edit({ rules: rules.filter((one) => one !== rule) })}
            >
              {t("Remove")}
            </Button>
            {preview.data && (
              <Text size="sm" ms="auto">
                {plural(
                  preview.data.matches[index] ?? 0,
                  "{n} account matches.",
                  "{n} accounts match.",
                )}
              </Text>
            )}
          </Group>
        </Fieldset>
      ))}
      <DefaultSiteSelect
        value={draft.default_site ?? ""}
        onChange={(site) => edit({ default_site: site })}
        readOnly={readOnly}
      />
      {!readOnly && (
        <Group>
          <Button variant="default" onClick={() => edit({ rules: [...rules, newRule] })}>
            {t("Add a rule")}
          </Button>
          <Button variant="default" loading={preview.isPending} onClick={() => preview.mutate(1)}>
            {t("Preview the rules")}
          </Button>
        </Group>
      )}
      {preview.error && (
        <Revealed trigger={preview.error}>
          <ProblemAlert error={preview.error} />
        </Revealed>
      )}
      {preview.data && (
        <Revealed trigger={preview.data}>
          <RulesPreview
            preview={preview.data}
            page={preview.variables ?? 1}
            onPage={preview.mutate}
          />
        </Revealed>
      )}
      {question && (
        <Confirm
          opened
          title={t("Save rules that delete mail?")}
          action={t("Save the rules")}
          onConfirm={() => question.answer(true)}
          onClose={() => question.answer(false)}
        >
          <ShorterRetention users={question.users} />
        </Confirm>
      )}
    </Stack>
  );
}
