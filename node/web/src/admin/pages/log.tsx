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
    <Page title="Log" about="The newest lines of all nodes, since each of them started. A syslog server of yours can have them all: see the setting log.syslog.">
      <form onSubmit={find}>
        <Group align="flex-end">
          <Select label="About" placeholder="everything" clearable data={CATEGORIES} value={category} onChange={setCategory} w={160} />
          <TextInput type="search" label="Contains" value={typed} onChange={(e) => setTyped(e.currentTarget.value)} flex="1 1 14rem" maw={420} />
          <Button type="submit" loading={log.isFetching}>Search</Button>
        </Group>
      </form>
      {log.data && log.data.silent.length > 0 && <Alert color="yellow" variant="light" title="Not all nodes answer">The lines of {log.data.silent.join(", ")} are missing.</Alert>}
      <Loaded query={log}>
        {({ items }) => items.length === 0 ? <Empty title="There is no such line" /> : (
          <Listing label="Log" rows={items.map((line, at) => ({ line, at }))} rowKey={({ at }) => at}
            columns={[
              { title: "When", cell: ({ line }) => when(line.at) },
              { title: "Node", cell: ({ line }) => line.node },
              { title: "About", cell: ({ line }) => <Badge variant="light" color={COLORS[line.level] ?? "gray"}>{line.category}</Badge> },
              { title: "Line", cell: ({ line }) => line.text },
            ]} />
        )}
      </Loaded>
    </Page>
  );
}
