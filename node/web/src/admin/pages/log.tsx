import { Alert, Badge, Button, Group, Select, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";

import { api } from "../../shared/api/client";
import { when } from "../../shared/format";
import { Empty, Loaded } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";

const CATEGORIES = ["mail", "security", "warning", "error", "config", "operation"];
const COLORS: Record<string, string> = { error: "red", warn: "yellow" };

export function LogPage() {
  const [category, setCategory] = useState<string | null>(null);
  const [typed, setTyped] = useState("");
  const [contains, setContains] = useState("");
  const log = useQuery({ queryKey: ["log", category, contains], queryFn: () => api("get", "/logs", { query: { category: category ?? "", contains, limit: 500 } }) });
  const find = (event: FormEvent) => {
    event.preventDefault();
    setContains(typed.trim());
    void log.refetch();
  };
  return (
    <Page title="Log" about="The most recent log entries from all nodes since each node started. To send all entries to a syslog server, use the setting log.syslog.">
      <form onSubmit={find}>
        <Group align="flex-end">
          <Select label="Category" placeholder="All" clearable data={CATEGORIES} value={category} onChange={setCategory} w={160} />
          <TextInput type="search" label="Contains" value={typed} onChange={(e) => setTyped(e.currentTarget.value)} flex="1 1 14rem" maw={420} />
          <Button type="submit" loading={log.isFetching}>Search</Button>
        </Group>
      </form>
      {log.data && log.data.silent.length > 0 && <Alert color="yellow" variant="light" title="Some nodes are not responding">Log entries from {log.data.silent.join(", ")} are not shown.</Alert>}
      <Loaded query={log}>
        {({ items }) => items.length === 0 ? <Empty title="No matching log entries" /> : (
          <Listing label="Log" rows={items.map((line, at) => ({ line, at }))} rowKey={({ at }) => at}
            columns={[
              { title: "Time", cell: ({ line }) => when(line.at) },
              { title: "Node", cell: ({ line }) => line.node },
              { title: "Category", cell: ({ line }) => <Badge variant="light" color={COLORS[line.level] ?? "gray"}>{line.category}</Badge> },
              { title: "Message", cell: ({ line }) => line.text },
            ]} />
        )}
      </Loaded>
    </Page>
  );
}
