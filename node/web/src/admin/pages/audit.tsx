import { Button, Center, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useInfiniteQuery } from "@tanstack/react-query";
import { useSearch } from "@tanstack/react-router";
import { useState } from "react";

import { api } from "../../shared/api/client";
import { when } from "../../shared/format";
import { t } from "../../shared/language";
import { Empty, Loaded } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";

const SIZE = 100;

export function auditPageSearch(search: Record<string, unknown>): { search?: string } {
  return typeof search.search === "string" ? { search: search.search } : {};
}

export function AuditPage() {
  const [text, setText] = useState(useSearch({ from: "/shell/audit" }).search ?? "");
  const [search] = useDebouncedValue(text.trim(), 300);
  const audit = useInfiniteQuery({
    queryKey: ["audit", search],
    queryFn: ({ pageParam }) => api("get", "/audit", { query: { search, before: pageParam, limit: SIZE } }),
    placeholderData: keepPreviousData,
    initialPageParam: undefined as number | undefined,
    getNextPageParam: (last) => (last.length < SIZE ? undefined : last[last.length - 1]?.sequence),
  });
  return (
    <Page title={t("Audit log")} about={t("A record of changes and who made them, newest first. Passwords and keys are never logged.")}>
      <TextInput type="search" aria-label={t("Search")} placeholder={t("Search by action or user")} maw={420} value={text} onChange={(e) => setText(e.currentTarget.value)}
        autoCapitalize="none" />
      <Loaded query={audit}>
        {(found) => {
          const lines = found.pages.flat();
          return lines.length === 0 ? (
            <Empty title={search ? t("Nothing matches") : t("Nothing has been changed yet")} />
          ) : (
            <>
              <Listing label={t("Audit log")} rows={lines} rowKey={(line) => line.sequence}
                columns={[
                  { title: t("Action|column"), cell: (line) => line.text },
                  { title: t("User|account"), cell: (line) => line.who },
                  { title: t("Time"), cell: (line) => when(line.at) },
                ]} />
              {audit.hasNextPage && (
                <Center><Button variant="default" loading={audit.isFetchingNextPage} onClick={() => audit.fetchNextPage()}>{t("Show older entries")}</Button></Center>
              )}
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}
