// A user's mail rules and recoverable items without their content.

import { Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { plural, t } from "../../../shared/language";
import { Facts } from "../../../shared/parts/facts";
import { Loaded } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";

function describeAction(action: Schemas["RuleActionSummary"]): string {
  switch (action.do) {
    case "move":
      return t("Moves it to {folder}", { folder: action.folder });
    case "copy":
      return t("Copies it to {folder}", { folder: action.folder });
    case "forward":
      return t("Forwards it to {address}", { address: action.to });
    case "read":
      return t("Marks it as read");
    case "flag":
      return t("Flags it");
    case "delete":
      return t("Moves it to Trash");
  }
}

const timeOf = (text: string): string => text && when(Date.parse(text));

export function RulesSummary({
  user: { id, forwarding },
}: {
  user: Schemas["UserView"];
}): ReactElement {
  const query = useQuery({
    queryKey: ["users", id, "rules-summary"],
    queryFn: () => api("get", "/users/{id}/rules/summary", { at: { id } }),
  });
  return (
    <Loaded query={query}>
      {(summary) => (
        <Stack>
          <Text size="sm" c="dimmed">
            {t("The names and conditions of rules and the text of the reply are not shown.")}
          </Text>
          {summary.has_custom_script && (
            <Text size="sm">
              {t(
                "A hand-written Sieve script is active. It can also file messages and send replies.",
              )}
            </Text>
          )}
          <Facts
            facts={[
              [
                t("Mail is forwarded to"),
                [...new Set([...(forwarding?.to ?? []), ...summary.forwards])].join(", ") || "—",
              ],
              [
                t("Out-of-office reply turned on"),
                !summary.has_custom_script && (summary.away_enabled ? t("Yes") : t("No")),
              ],
              [t("Start of the reply"), summary.away_enabled && timeOf(summary.away_starts_at)],
              [t("End of the reply"), summary.away_enabled && timeOf(summary.away_ends_at)],
            ]}
          />
          {summary.rules.length > 0 && (
            <Listing
              label={t("Mail rules")}
              rows={summary.rules.map((rule, index) => ({ ...rule, number: index + 1 }))}
              rowKey={(rule) => rule.number}
              columns={[
                { title: t("Rule"), cell: (rule) => rule.number },
                {
                  title: t("Applies to"),
                  cell: ({ conditions }) =>
                    conditions === 0
                      ? t("Every message")
                      : plural(
                          conditions,
                          "Messages selected by {n} condition",
                          "Messages selected by {n} conditions",
                        ),
                },
                {
                  title: t("Actions"),
                  cell: (rule) => rule.actions.map(describeAction).join("; "),
                },
                {
                  title: t("Status"),
                  cell: (rule) => (rule.enabled ? t("enabled") : t("disabled")),
                },
              ]}
            />
          )}
        </Stack>
      )}
    </Loaded>
  );
}

export function RecoverableSummary({ id }: { id: string }): ReactElement {
  const query = useQuery({
    queryKey: ["users", id, "recoverable-summary"],
    queryFn: () => api("get", "/users/{id}/recoverable-items/summary", { at: { id } }),
  });
  return (
    <Loaded query={query}>
      {({ folders, latest, days }) => (
        <Stack>
          <Text size="sm" c="dimmed">
            {days > 0 &&
              `${plural(days, "Deleted items can be recovered for {n} day.", "Deleted items can be recovered for {n} days.")} `}
            {t("Subjects and senders are not shown. The user can recover items in webmail.")}
          </Text>
          {latest.length === 0 ? (
            <Text size="sm">{t("The mailbox has no recoverable items.")}</Text>
          ) : (
            <>
              <Listing
                label={t("Recoverable items")}
                rows={folders}
                rowKey={({ folder }) => `${folder.kind} ${folder.gone} ${folder.name}`}
                columns={[
                  { title: t("Folder"), cell: (row) => row.folder.title },
                  { title: t("Items"), cell: (row) => row.items },
                  { title: t("Size"), cell: (row) => bytes(row.bytes) },
                  { title: t("Last deletion"), cell: (row) => when(row.deleted) },
                ]}
              />
              <Title order={2} size="h5">
                {t("Latest deletions")}
              </Title>
              <Listing
                label={t("Latest deletions")}
                rows={latest}
                rowKey={(item) => item.id}
                columns={[
                  { title: t("Deleted"), cell: (item) => when(item.deleted) },
                  { title: t("Deleted by"), cell: (item) => item.deleted_by },
                  { title: t("Folder"), cell: (item) => item.folder.title },
                  { title: t("Received"), cell: (item) => when(item.received) },
                  { title: t("Size"), cell: (item) => bytes(item.size) },
                ]}
              />
            </>
          )}
        </Stack>
      )}
    </Loaded>
  );
}
