// The changes of the configuration, newest first.

import { Alert, Button, Center, Stack, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useInfiniteQuery } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { said, t } from "../../../shared/language";
import { Loaded } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";
import { Panel } from "../dashboard/panel";
import { Fields } from "./differences";
import type { Step, Target } from "./requests";

type Change = Schemas["ConfigChange"];

const DEBOUNCE_MS = 300;

const ACTIONS: Record<Step["action"], string> = {
  add: t("Added|object"),
  change: t("Changed|object"),
  remove: t("Removed or reset"),
};

interface HistoryProps {
  onRestore: (target: Target) => void;
}

function ChangeCell({ change, onRestore }: HistoryProps & { change: Change }): ReactElement {
  const { id, at, step, shortened, restorable } = change;
  const label = t("Restore the earlier state");
  return (
    <Stack gap={2} align="flex-start">
      <Text size="sm" fw={600}>
        {ACTIONS[step.action]}
      </Text>
      <Fields step={step} />
      {shortened && <Text size="sm">{t("Long values or further fields are left out.")}</Text>}
      {!restorable && <Text size="sm">{t("The object was too large to be restorable.")}</Text>}
      {restorable && (
        <Button
          variant="default"
          size="compact-sm"
          aria-label={`${label}: ${step.object}, ${when(at)}`}
          onClick={() => onRestore({ name: step.object, change: id })}
        >
          {label}
        </Button>
      )}
    </Stack>
  );
}

export function History({ onRestore }: HistoryProps): ReactElement {
  const [filter, setFilter] = useState("");
  const [object] = useDebouncedValue(filter.trim(), DEBOUNCE_MS);
  const history = useInfiniteQuery({
    queryKey: ["config-history", object],
    queryFn: ({ pageParam }) =>
      api("get", "/config/history", { query: { object, before: pageParam } }),
    initialPageParam: undefined as number | undefined,
    getNextPageParam: (last) => last.next ?? undefined,
    placeholderData: keepPreviousData,
    // The first page makes the server read the whole configuration.
    refetchOnWindowFocus: false,
  });
  const title = t("History of the configuration");
  const changes = history.data?.pages.flatMap((page) => page.changes) ?? [];
  return (
    <Panel title={title}>
      <TextInput
        type="search"
        label={t("Filter by object")}
        autoCapitalize="none"
        maw={400}
        value={filter}
        onChange={(event) => setFilter(event.currentTarget.value)}
      />
      <Loaded query={history}>
        {({ pages: [{ warning }] }) => (
          <>
            {warning && (
              <Alert color="yellow" variant="light" title={t("The latest changes may be missing")}>
                {said(sentence(warning))}
              </Alert>
            )}
            {changes.length === 0 ? (
              <Text size="sm" role="status">
                {object ? t("Nothing matches") : t("Nothing has been changed yet")}
              </Text>
            ) : (
              <Listing
                label={title}
                rows={changes}
                rowKey={(change) => change.id}
                columns={[
                  { title: t("Object|audit"), cell: (change) => change.step.object },
                  {
                    title: t("Changes"),
                    cell: (change) => <ChangeCell change={change} onRestore={onRestore} />,
                  },
                  { title: t("User|account"), cell: (change) => change.who ?? "—" },
                  { title: t("Time"), cell: (change) => when(change.at) },
                ]}
              />
            )}
            {history.hasNextPage && (
              <Center>
                <Button
                  variant="default"
                  loading={history.isFetchingNextPage}
                  onClick={() => void history.fetchNextPage()}
                >
                  {t("Show older entries")}
                </Button>
              </Center>
            )}
          </>
        )}
      </Loaded>
    </Panel>
  );
}
