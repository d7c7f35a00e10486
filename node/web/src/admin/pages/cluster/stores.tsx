import { Badge, Button, Group, NumberInput, Progress, Select, Stack, Text } from "@mantine/core";
import { useState } from "react";

import type { Schemas } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { locale, plural, t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { Empty } from "../../../shared/parts/feedback";
import { type Order, OrderDialog } from "../../parts/order";
import { useRights } from "../../../shared/session";
import { type Cluster, nodeName } from "./cluster";
import { StoreSite } from "./store-site";
import { Sortable } from "../../parts/sortable";

type Store = Schemas["ClusterStore"];
type Replica = Schemas["ClusterReplica"];

export function Stores({ cluster }: { cluster: Cluster }) {
  const [opened, setOpened] = useState<number | null>(null);
  const store = cluster.stores.find((one) => one.id === opened);
  const isElsewhere = (one: Store) => cluster.unreachable_sites?.groups.includes(one.id);
  if (cluster.stores.length === 0) return <Empty title={t("No stores were found")} />;
  return (
    <>
      <Sortable label={t("Stores")} rows={cluster.stores} rowKey={(one) => one.id} onOpen={(one) => setOpened(one.id)}
        columns={[
          { title: t("Store"), cell: (one) => t("Store {id}", { id: one.id }), by: true },
          { title: t("Site"), cell: (one) => one.site ?? "", by: true },
          { title: t("Home node"), cell: (one) => nodeName(cluster, one.home), by: true },
          { title: t("Leader"), cell: (one) => isElsewhere(one) ? t("unknown") : nodeName(cluster, one.leader), by: true },
          { title: t("Replicas"), cell: (one) => <Replicas store={one} cluster={cluster} /> },
          { title: t("Mailboxes"), cell: (one) => one.mailboxes.toLocaleString(locale), by: (one) => one.mailboxes },
          { title: t("Size"), cell: (one) => bytes(one.bytes), by: (one) => one.bytes },
          { title: t("Quorum"), cell: (one) => one.quorum ? <Badge color="green" variant="light">{t("OK")}</Badge> : isElsewhere(one) ? <Badge color="gray" variant="light">{t("unknown")}</Badge> : <Badge color="red" variant="filled">{t("lost")}</Badge> },
        ]} />
      {store && <StoreDialog store={store} cluster={cluster} close={() => setOpened(null)} />}
    </>
  );
}

/** What a replica is short of, in words; empty when nothing. */
export function shortOf(replica: Replica): string {
  const parts = [];
  if (!replica.reachable) parts.push(t("unreachable"));
  if (replica.lag) parts.push(plural(replica.lag, "{n} entry behind", "{n} entries behind"));
  if (replica.last_change) parts.push(t("up to date as of {time}", { time: when(replica.last_change) }));
  if (replica.missing_bodies) parts.push(plural(replica.missing_bodies, "{n} message body missing", "{n} message bodies missing"));
  return parts.join(", ");
}

function Replicas({ store, cluster }: { store: Store; cluster: Cluster }) {
  return (
    <Stack gap={4}>
      {store.replicas.map((replica) => (
        <div key={replica.node}>
          <Group gap={6}>
            <Text size="sm" span>{nodeName(cluster, replica.node)}</Text>
            {!replica.voter && <Badge size="xs" color="gray" variant="light">{t("non-voting")}</Badge>}
            {shortOf(replica) && <Text size="xs" c="orange" span>{shortOf(replica)}</Text>}
          </Group>
          {replica.progress !== null && replica.progress !== undefined && (
            <Progress value={replica.progress} size="sm" aria-label={t("Replica on node {id}: {percent} %", { id: replica.node, percent: Math.round(replica.progress) })} />
          )}
        </div>
      ))}
      {store.replicas.length < store.wanted && <Text size="xs" c="dimmed">{t("Target: {n} replicas", { n: store.wanted })}</Text>}
    </Stack>
  );
}

function StoreDialog({ store, cluster, close }: { store: Store; cluster: Cluster; close: () => void }) {
  const rights = useRights();
  const [order, setOrder] = useState<Order | null>(null);
  const [count, setCount] = useState<number | string>(store.wanted);
  const [leader, setLeader] = useState<string | null>(null);
  if (order) {
    const action = { promote: t("Promote replica"), set_replicas: t("Change"), set_store_site: t("Change"), set_branch: t("Change"), transfer: t("Transfer leadership") }[order.kind as string] ?? t("Continue");
    return <OrderDialog title={t("Store {id}", { id: store.id })} action={action} order={order} onClose={() => setOrder(null)} />;
  }
  const others = store.replicas.filter((replica) => replica.node !== store.leader && replica.voter)
    .map((replica) => ({ value: String(replica.node), label: nodeName(cluster, replica.node) }));
  return (
    <Editor title={t("Store {id}", { id: store.id })} opened onClose={close}>
      <Stack>
        <Text>{t("{n} mailboxes, {size}. Home node: {home}. Leader: {leader}.", { n: store.mailboxes, size: bytes(store.bytes), home: nodeName(cluster, store.home), leader: nodeName(cluster, store.leader) })}</Text>
        <Replicas store={store} cluster={cluster} />
        {rights.full && (
          <>
            <Group align="flex-end">
              <NumberInput label={t("Number of replicas")} value={count} onChange={setCount} min={1} max={5} allowDecimal={false} maw={160} />
              <Button variant="default" disabled={Number(count) === store.wanted || !count}
                onClick={() => setOrder({ kind: "set_replicas", store: store.id, replicas: Number(count) })}>{t("Change")}</Button>
            </Group>
            <StoreSite store={store} cluster={cluster} onOrder={setOrder} />
            {others.length > 0 && (
              <Group align="flex-end">
                <Select label={t("New leader")} placeholder={t("Node")} data={others} value={leader} onChange={setLeader} />
                <Button variant="default" disabled={!leader} onClick={() => setOrder({ kind: "transfer", store: store.id, node: Number(leader) })}>{t("Transfer leadership")}</Button>
              </Group>
            )}
            {!store.quorum && (
              <Stack gap="xs">
                <Text size="sm">{t("The store has lost quorum. If the other nodes cannot be recovered, promote one replica. Data that only those nodes held will be lost.")}</Text>
                <Group>
                  {store.replicas.filter((replica) => replica.reachable).map((replica) => (
                    <Button key={replica.node} color="red" variant="light" onClick={() => setOrder({ kind: "promote", store: store.id, node: replica.node })}>
                      {t("Promote the replica on node {node}", { node: nodeName(cluster, replica.node) })}
                    </Button>
                  ))}
                </Group>
              </Stack>
            )}
          </>
        )}
      </Stack>
    </Editor>
  );
}
