import { Alert, Badge, Button, Group, Select, Text, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";

import { api } from "../../shared/api/client";
import { when } from "../../shared/format";
import { t } from "../../shared/language";
import { Empty, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { useDownload } from "../parts/download";
import { DebugLoggingButton, DebugLoggingNotice } from "./debug-logging";

const CATEGORIES = ["mail", "security", "warning", "error", "config", "operation", "debug"];
const COLORS: Record<string, string> = { error: "red", warn: "yellow" };
const SHOWN_LINES = 500;
const DOWNLOADED_LINES = 50_000;
const NO_FILTER = { category: "", contains: "", from: "", to: "" };

/** Converts the form to the query of the API. The range includes the whole minute of `to`. */
function queryOf({ category, contains, from, to }: typeof NO_FILTER, limit: number) {
  const time = (local: string) => Math.max(new Date(local).getTime(), 0);
  return { category, contains: contains.trim(), limit, ...(from ? { since: time(from) } : {}), ...(to ? { until: time(to) + 60_000 } : {}) };
}

export function LogPage() {
  const [typed, setTyped] = useState(NO_FILTER);
  const [filter, setFilter] = useState(NO_FILTER);
  const log = useQuery({ queryKey: ["log", filter], queryFn: () => api("get", "/logs", { query: queryOf(filter, SHOWN_LINES) }) });
  const download = useDownload();
  const isReversed = typed.to !== "" && typed.to < typed.from;
  const apply = (next: typeof NO_FILTER) => {
    setTyped(next);
    if (!isReversed) setFilter(next);
  };
  const find = (event: FormEvent) => {
    event.preventDefault();
    if (typed === filter) void log.refetch();
    else apply(typed);
  };
  const save = () => {
    apply(typed);
    const query = Object.entries(queryOf(typed, DOWNLOADED_LINES)).map(([name, value]) => [name, String(value)]);
    download.mutate(`/logs/download?${new URLSearchParams(query)}`);
  };
  const field = (name: "contains" | "from" | "to") => ({
    value: typed[name], onChange: (e: { currentTarget: { value: string } }) => setTyped({ ...typed, [name]: e.currentTarget.value }),
  });
  return (
    <Page title={t("Log")} about={t("The log entries of all nodes, newest first. By default, each node keeps them for 90 days and up to 64 MB, also across restarts.")}
      actions={<><DebugLoggingButton /><Button variant="default" disabled={isReversed} loading={download.isPending} onClick={save}>{t("Download")}</Button></>}>
      <ProblemAlert error={download.error} />
      <DebugLoggingNotice />
      <form onSubmit={find}>
        <Group align="flex-end">
          <Select label={t("Category")} placeholder={t("All")} clearable clearButtonProps={{ "aria-label": t("Show all categories") }} data={CATEGORIES} value={typed.category || null}
            onChange={(category) => apply({ ...typed, category: category ?? "" })} w={140} />
          <TextInput type="search" label={t("Contains")} {...field("contains")} flex="1 1 10rem" maw={420} />
          <TextInput type="datetime-local" label={t("From|time")} {...field("from")} />
          <TextInput type="datetime-local" label={t("To|time")} {...field("to")} error={isReversed} />
          <Button type="submit" disabled={isReversed} loading={log.isFetching}>{t("Search")}</Button>
        </Group>
        {isReversed && <Text size="sm" mt="xs" role="alert">{t("The end of the range is before its start.")}</Text>}
      </form>
      {log.data && log.data.silent.length > 0 && (
        <Alert color="yellow" variant="light" title={t("Some nodes are not responding")}>{t("Log entries from {nodes} are not shown.", { nodes: log.data.silent.join(", ") })}</Alert>
      )}
      <Loaded query={log}>
        {({ items }) => items.length === 0 ? <Empty title={t("No matching log entries")} /> : (
          <>
            {items.length === SHOWN_LINES && (
              <Text size="sm" c="dimmed">{t("The newest {shown} entries are shown. Narrow the search, or download up to {most} entries.", { shown: SHOWN_LINES, most: DOWNLOADED_LINES })}</Text>
            )}
            <Listing label={t("Log")} rows={items.map((line, at) => ({ line, at }))} rowKey={({ at }) => at}
              columns={[
                { title: t("Time"), cell: ({ line }) => <Text span inherit style={{ whiteSpace: "nowrap" }}>{when(line.at)}</Text> },
                { title: t("Node"), cell: ({ line }) => <Text span inherit style={{ whiteSpace: "nowrap" }}>{line.node}</Text> },
                { title: t("Category"), cell: ({ line }) => <Badge variant="dot" miw="max-content" color={COLORS[line.level] ?? "gray"}>{line.category}</Badge> },
                { title: t("Message|log"), cell: ({ line }) => line.text },
              ]} />
          </>
        )}
      </Loaded>
    </Page>
  );
}
