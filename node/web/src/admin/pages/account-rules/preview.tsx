// What saving the account rules would change.

import { Alert, Stack, Text } from "@mantine/core";
import type { ReactElement } from "react";

import { type Schemas, sentence } from "../../../shared/api/client";
import { plural, said, t } from "../../../shared/language";
import { Listing, Pages } from "../../../shared/parts/listing";
import { describeSetting, VALUE_LABELS } from "./model";

type Preview = Schemas["AccountRulesPreview"];

export const PAGE_SIZE = 20;

export function ShorterRetention({ users }: { users: number }): ReactElement {
  return (
    <Text size="sm">
      {plural(
        users,
        "The mail of {n} user would be deleted earlier than now.",
        "The mail of {n} users would be deleted earlier than now.",
      )}
    </Text>
  );
}

export function RulesPreview({
  preview,
  page,
  onPage,
}: {
  preview: Preview;
  page: number;
  onPage: (page: number) => void;
}): ReactElement {
  const rows = preview.items.flatMap(({ id, name, changes }) =>
    changes.map((change) => ({ id, name, ...change })),
  );
  return (
    <Stack>
      <Text size="sm" role="status">
        {t("Accounts that would change: {changed} of {total}.", {
          changed: preview.total,
          total: preview.accounts,
        })}{" "}
        {preview.counts
          .map(({ value, accounts }) => `${VALUE_LABELS[value]}: ${accounts}`)
          .join(", ")}
      </Text>
      {preview.shorter_retention > 0 && (
        <Alert color="red" variant="light">
          <ShorterRetention users={preview.shorter_retention} />
        </Alert>
      )}
      {preview.warnings.map((warning) => (
        <Alert key={warning} color="yellow" variant="light">
          {said(sentence(warning))}
        </Alert>
      ))}
      {preview.total > 0 && (
        <>
          <Listing
            label={t("Preview the rules")}
            rows={rows}
            rowKey={(row) => `${row.id} ${row.after.value}`}
            columns={[
              { title: t("Account"), cell: (row) => row.name },
              { title: t("Setting"), cell: (row) => VALUE_LABELS[row.after.value] },
              { title: t("Current value"), cell: (row) => describeSetting(row.before) },
              { title: t("New value"), cell: (row) => describeSetting(row.after) },
              {
                title: t("Set by"),
                cell: (row) => (row.rule ? t("Rule {number}", { number: row.rule }) : t("Default")),
              },
            ]}
          />
          <Pages total={preview.total} size={PAGE_SIZE} page={page} onPage={onPage} />
        </>
      )}
    </Stack>
  );
}
