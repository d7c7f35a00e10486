// The condition of a dynamic group, with a preview of the users that it selects.

import { Select, SimpleGrid, Stack, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { ProblemAlert } from "../../../shared/parts/feedback";
import { useDomains } from "../../parts/accounts";
import { chosenAccount, People } from "../../parts/people";
import { SiteSelect } from "../sites/site-select";

export type Condition = Schemas["GroupCondition"];

const PATTERNS = [
  ["department", t("Department")],
  ["title", t("Job title")],
  ["company", t("Company")],
  ["office", t("Office")],
] as const;

interface Props {
  condition: Condition;
  set: (condition: Condition) => void;
  readOnly: boolean;
}

export function ConditionFields({ condition, set, readOnly }: Props): ReactElement {
  const domains = useDomains().data ?? [];
  return (
    <Stack gap="xs">
      <Text size="sm" c="dimmed">
        {t(
          "The members are the enabled users who match every field that is filled in. The wildcard * matches any text.",
        )}
      </Text>
      <SimpleGrid cols={{ base: 1, xs: 2 }} verticalSpacing="xs">
        {PATTERNS.map(([field, label]) => (
          <TextInput
            key={field}
            label={label}
            value={condition[field] ?? ""}
            readOnly={readOnly}
            onChange={(e) => set({ ...condition, [field]: e.currentTarget.value })}
          />
        ))}
        {domains.length > 1 && (
          <Select
            label={t("Domain of the users")}
            placeholder={t("All domains")}
            clearable
            disabled={readOnly}
            value={condition.domain ?? null}
            data={domains.map(({ id, name }) => ({ value: id, label: name }))}
            onChange={(domain) => set({ ...condition, domain })}
          />
        )}
        <SiteSelect
          value={condition.site ?? ""}
          placeholder={t("All sites")}
          readOnly={readOnly}
          onChange={(site) => set({ ...condition, site })}
        />
      </SimpleGrid>
      <Preview condition={condition} />
    </Stack>
  );
}

function Preview({ condition }: { condition: Condition }): ReactElement {
  const [settled] = useDebouncedValue(condition, 250);
  const preview = useQuery({
    queryKey: ["groups", "preview", settled],
    queryFn: () =>
      api("get", "/group-preview", { query: { ...settled, domain: settled.domain ?? undefined } }),
    placeholderData: keepPreviousData,
  });
  if (!preview.data) return <ProblemAlert error={preview.error} />;
  const { items, total } = preview.data;
  return (
    <>
      <Text size="sm" fw={500} role="status">
        {total > items.length
          ? t("Matching users: {total}. The first {shown} are listed.", {
              total,
              shown: items.length,
            })
          : t("Matching users: {total}", { total })}
      </Text>
      <People
        title={t("Members")}
        add=""
        none={t("No members")}
        people={items.map((user) => chosenAccount(user, user.kind))}
        set={() => undefined}
        readOnly
      />
    </>
  );
}
