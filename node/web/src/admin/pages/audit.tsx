import { Button, Center, Group, Stack, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useInfiniteQuery } from "@tanstack/react-query";
import { useSearch } from "@tanstack/react-router";
import { type ChangeEvent, type ReactElement, useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { when } from "../../shared/format";
import { t } from "../../shared/language";
import { Confirm, Empty, Loaded } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";
import { rangeError } from "../parts/date-range";
import { midnight, useSave } from "./archive/parts";

type Line = Schemas["AuditEntryView"];
type Revert = Schemas["AuditRevert"];
type Filter = { search: string; object: string; first: string; last: string };

const SIZE = 100;

export function auditPageSearch(search: Record<string, unknown>): { search?: string; object?: string } {
  return {
    ...(typeof search.search === "string" && { search: search.search }),
    ...(typeof search.object === "string" && { object: search.object }),
  };
}

function describeChange(change: Schemas["AuditChange"]): string {
  switch (change.kind) {
    case "replaced":
      return `${change.old || t("none")} → ${change.new || t("none")}`;
    case "edited":
      return [change.added && t("added {entries}", { entries: change.added }), change.removed && t("removed {entries}", { entries: change.removed })].filter(Boolean).join("; ");
    case "hidden":
      return t("changed (value not recorded)");
  }
}

function Action({ line, onRevert }: { line: Line; onRevert: (revert: Revert) => void }): ReactElement {
  const { full } = useRights();
  const { revert } = line;
  return (
    <Stack gap={2} align="flex-start">
      <span className="wrap">{line.action}</span>
      {line.changes?.map((change, index) => <Text key={index} size="sm" c="dimmed" className="wrap">{change.field}: {describeChange(change)}</Text>)}
      {!!line.omitted_changes && <Text size="sm" c="dimmed">{t("Further changes: {n}", { n: line.omitted_changes })}</Text>}
      {full && revert && <Button variant="default" size="compact-xs" onClick={() => onRevert(revert)}>{t("Restore previous value")}</Button>}
    </Stack>
  );
}

function RevertDialog({ revert: { name, value }, close }: { revert: Revert; close: () => void }): ReactElement {
  const save = useSave(() => api("put", "/settings/{name}", { at: { name }, body: { value } }), close);
  return (
    <Confirm opened title={t("Restore previous value")} action={t("Restore value")} busy={save.isPending} error={save.error} onConfirm={() => save.mutate()} onClose={close}>
      <Text className="wrap">
        {value === null ? t("{name} will be reset to its default.", { name }) : t("{name} will be set to {value}.", { name, value: JSON.stringify(value) })}{" "}
        {t("This also replaces any later change to the setting.")}
      </Text>
    </Confirm>
  );
}

export function AuditPage() {
  const { search = "", object = "" } = useSearch({ from: "/shell/audit" });
  const [form, setForm] = useState<Filter>({ search, object, first: "", last: "" });
  const [filter] = useDebouncedValue(form, 300);
  const [reverting, setReverting] = useState<Revert | null>(null);
  const query = { search: filter.search.trim(), object: filter.object.trim(), since: midnight(filter.first), until: midnight(filter.last, 1) };
  const criteria = Object.entries(query).filter(([, value]) => value !== undefined && value !== "").map(([name, value]) => [name, String(value)]);
  const audit = useInfiniteQuery({
    queryKey: ["audit", query],
    queryFn: ({ pageParam }) => api("get", "/audit", { query: { ...query, before: pageParam, limit: SIZE } }),
    placeholderData: keepPreviousData,
    initialPageParam: undefined as number | undefined,
    getNextPageParam: (last) => (last.length < SIZE ? undefined : last[last.length - 1]?.sequence),
  });
  const field = (name: keyof Filter): { value: string; onChange: (event: ChangeEvent<HTMLInputElement>) => void } => ({
    value: form[name],
    onChange: (event) => setForm({ ...form, [name]: event.currentTarget.value }),
  });
  return (
    <Page title={t("Audit log")} about={t("A record of changes and who made them, newest first. Passwords and keys are never logged.")}>
      <Group align="flex-end">
        <TextInput type="search" label={t("Search")} placeholder={t("Search by action or user")} flex="1 1 220px" autoCapitalize="none" {...field("search")} />
        <TextInput label={t("Object|audit")} placeholder={t("Address, domain or setting")} flex="1 1 220px" autoCapitalize="none" {...field("object")} />
        <TextInput type="date" label={t("Start date")} {...field("first")} />
        <TextInput type="date" label={t("End date")} {...field("last")} error={rangeError(form.first, form.last)} />
        <Button variant="default" component="a" href={`/api/v1/audit/export?${new URLSearchParams(criteria)}`} download>{t("Export as CSV|audit")}</Button>
      </Group>
      <Loaded query={audit}>
        {(found) => {
          const lines = found.pages.flat();
          return lines.length === 0 ? (
            <Empty title={criteria.length > 0 ? t("Nothing matches") : t("Nothing has been changed yet")} />
          ) : (
            <>
              <Listing label={t("Audit log")} rows={lines} rowKey={(line) => line.sequence}
                columns={[
                  { title: t("Action|column"), cell: (line) => <Action line={line} onRevert={setReverting} /> },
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
      {reverting && <RevertDialog revert={reverting} close={() => setReverting(null)} />}
    </Page>
  );
}
