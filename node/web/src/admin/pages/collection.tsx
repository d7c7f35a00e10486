import { Alert, Button, Group, List, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { when } from "../../shared/format";
import { t } from "../../shared/language";
import { Empty, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { type Account, accountLabel, CollectionEditor, settingsOf } from "../parts/collection-editor";
import { describeSchedule } from "../parts/poll-schedule";
import { Sortable } from "../parts/sortable";

const REFRESH_MS = 10_000;

export function CollectionPage() {
  const queries = useQueryClient();
  const accounts = useQuery({ queryKey: ["collection"], queryFn: () => api("get", "/collection"), refetchInterval: REFRESH_MS });
  const [opened, setOpened] = useState<{ account?: Account } | null>(null);
  const run = useMutation({
    mutationFn: (id: string) => api("post", "/collection/{id}/run", { at: { id } }),
    onSuccess: () => queries.invalidateQueries(),
  });
  const runButton = ({ id }: Account) => (
    <Button variant="default" size="xs" loading={run.isPending && run.variables === id} onClick={(e) => { e.stopPropagation(); run.mutate(id); }}>{t("Collect now")}</Button>
  );
  return (
    <Page title={t("Mail collection")} about={t("The server downloads mail from mailboxes at a provider by POP3 or IMAP, filters it and delivers it.")}
      actions={<Button onClick={() => setOpened({})}>{t("Add a provider mailbox")}</Button>}>
      <ProblemAlert error={run.error} />
      {run.data && !run.data.result && <Alert role="status">{t("A run is in progress. Its result appears here when it ends.")}</Alert>}
      <Loaded query={accounts}>
        {(found) => found.length === 0 ? <Empty title={t("No mail is collected from a provider")} /> : (
          <>
            <Sortable label={t("Provider mailboxes")} rows={found} rowKey={(one) => one.id} onOpen={(account) => setOpened({ account })}
              columns={[
                { title: t("Provider mailbox"), cell: accountLabel, by: true },
                { title: t("Deliver to"), cell: (one) => (one.settings.sorting ? t("sorted by recipient") : settingsOf(one).deliver_to) },
                { title: t("Polling"), cell: (one) => (one.settings.disabled ? t("disabled") : describeSchedule(settingsOf(one))) },
                { title: t("Last run"), cell: (one) => <Group justify="space-between">{summary(one.last_result)}{runButton(one)}</Group> },
              ]} />
            {found.map((account) => <Problems key={account.id} account={account} />)}
          </>
        )}
      </Loaded>
      {opened && <CollectionEditor before={opened.account} close={() => setOpened(null)} />}
    </Page>
  );
}

function summary(result?: Schemas["CollectionResult"] | null) {
  if (!result) return <Text size="sm">{t("No run yet")}</Text>;
  const { collected, skipped, remaining } = result;
  const counts = t("{collected} collected, {skipped} skipped, {remaining} remaining", { collected, skipped, remaining });
  return <Text size="sm">{when(result.started)}: {result.error ? t("The run failed") : counts}</Text>;
}

/** Explains why the last run failed or skipped messages. */
function Problems({ account }: { account: Account }) {
  const result = account.last_result;
  if (!result || (!result.error && result.skipped === 0)) return null;
  return (
    <Alert color={result.error ? "red" : "yellow"} title={accountLabel(account)}>
      {result.error && <Text size="sm">{result.error}</Text>}
      {result.skipped > 0 && <Text size="sm">{t("These messages cannot be collected and remain at the provider:")}</Text>}
      <List size="sm">{result.skipped_messages.map(({ message, reason }) => <List.Item key={message}>{message}: {reason}</List.Item>)}</List>
    </Alert>
  );
}
