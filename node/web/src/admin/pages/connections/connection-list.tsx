// The table of connections and web sessions, which the Connections page and the user page share.

import { Alert, Badge, Button, Text } from "@mantine/core";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { type ComponentProps, type ReactElement, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { locale, t } from "../../../shared/language";
import { Empty, Loaded } from "../../../shared/parts/feedback";
import { useRights } from "../../../shared/session";
import { IfChangeable } from "../../parts/permissions";
import { Sortable } from "../../parts/sortable";
import { DisconnectDialog, DisconnectResult } from "./disconnect";

type Connection = Schemas["ConnectionView"];
type Column = ComponentProps<typeof Sortable<Connection>>["columns"][number];

export interface ConnectionFilter {
  kind?: Connection["kind"];
  user?: string;
  contains?: string;
}

const REFRESH_INTERVAL_MS = 10_000;

const USER_COLUMN: Column = { title: t("User|account"), cell: (row) => row.user_name ?? t("Not authenticated"), by: true };

const COLUMNS: Column[] = [
  { title: t("Protocol"), cell: (row) => <Protocol connection={row} />, by: (row) => protocolName(row) },
  { title: t("Client address"), cell: (row) => row.address ?? "—", by: true },
  { title: "TLS", cell: (row) => (row.tls ? t("Yes") : t("No")), by: true },
  { title: t("Since"), cell: (row) => <Since connection={row} />, by: (row) => row.since },
  { title: t("Node"), cell: (row) => row.node ?? t("All nodes"), by: true },
];

export function ConnectionList({ filter, empty }: { filter: ConnectionFilter; empty: string }): ReactElement {
  const rights = useRights();
  const list = useQuery({
    queryKey: ["connections", filter],
    queryFn: () => api("get", "/connections", { query: filter }),
    refetchInterval: REFRESH_INTERVAL_MS,
    staleTime: 0,
    placeholderData: keepPreviousData,
  });
  const [selected, setSelected] = useState<Connection>();
  const [outcome, setOutcome] = useState<Schemas["DisconnectOutcome"]>();
  const select = (connection: Connection): void => {
    setOutcome(undefined);
    setSelected(connection);
  };
  const action: Column = { title: t("Action|column"), cell: (row) => <DisconnectButton connection={row} onClick={() => select(row)} /> };
  const columns = [...(filter.user ? [] : [USER_COLUMN]), ...COLUMNS, ...(rights.changeAccounts ? [action] : [])];
  return (
    <>
      {outcome && <DisconnectResult outcome={outcome} />}
      <Loaded query={list}>
        {({ items, total, silent }) => (
          <>
            {silent.length > 0 && (
              <Alert color="yellow" variant="light" role="status" title={t("Some nodes are not responding")}>
                {t("Connections to these nodes are not shown: {nodes}", { nodes: silent.join(", ") })}
              </Alert>
            )}
            {items.length === 0 ? <Empty title={empty} /> : <Sortable label={t("Connections")} rows={items} rowKey={(row) => row.id} columns={columns} />}
            {total > items.length && <Text size="sm" c="dimmed">{t("The newest {shown} of {total} entries are shown.", { shown: items.length, total })}</Text>}
          </>
        )}
      </Loaded>
      {selected && <DisconnectDialog connection={selected} onDone={setOutcome} onClose={() => setSelected(undefined)} />}
    </>
  );
}

function protocolName(connection: Connection): string {
  return connection.kind === "web_session" ? t("Web session") : connection.protocol;
}

function Protocol({ connection }: { connection: Connection }): ReactElement {
  return (
    <>
      {protocolName(connection)}
      {connection.current && <Text size="xs" c="dimmed">{t("This browser")}</Text>}
    </>
  );
}

/** Omits the year and the seconds, so that a row fits on one line. */
function shortTime(milliseconds: number): string {
  return new Date(milliseconds).toLocaleString(locale, { month: "short", day: "numeric", hour: "numeric", minute: "2-digit" });
}

function Since({ connection: { since, expires } }: { connection: Connection }): ReactElement {
  return (
    <>
      {since ? shortTime(since) : "—"}
      {expires ? <Text size="xs" c="dimmed">{t("Expires by {time}", { time: shortTime(expires) })}</Text> : null}
    </>
  );
}

function DisconnectButton({ connection, onClick }: { connection: Connection; onClick: () => void }): ReactElement {
  if (connection.closing) return <Badge color="gray" variant="light">{t("Closing")}</Badge>;
  const client = [protocolName(connection), connection.user_name, connection.address].filter(Boolean).join(", ");
  const button = <Button variant="default" size="compact-sm" aria-label={t("Disconnect: {client}", { client })} onClick={onClick}>{t("Disconnect")}</Button>;
  return connection.user ? <IfChangeable id={connection.user}>{button}</IfChangeable> : button;
}
