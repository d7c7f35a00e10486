import { Badge, Button, Group, NumberInput, Progress, Select, Stack, Text } from "@mantine/core";
import { useState } from "react";

import type { Schemas } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { Editor } from "../../../shared/parts/editor";
import { Empty } from "../../../shared/parts/feedback";
import { type Order, OrderDialog } from "../../parts/order";
import { useRights } from "../../../shared/session";
import { type Cluster, nodeName } from "./cluster";
import { Sortable } from "../../parts/sortable";

type Store = Schemas["ClusterStore"];
type Replica = Schemas["ClusterReplica"];

export function Stores({ cluster }: { cluster: Cluster }) {
  const [opened, setOpened] = useState<number | null>(null);
  const store = cluster.stores.find((one) => one.id === opened);
  if (cluster.stores.length === 0) return <Empty title="No stores were found" />;
  return (
    <>
      <Sortable label="Stores" rows={cluster.stores} rowKey={(one) => one.id} onOpen={(one) => setOpened(one.id)}
        columns={[
          { title: "Store", cell: (one) => `Store ${one.id}`, by: true },
          { title: "Home node", cell: (one) => nodeName(cluster, one.home), by: true },
          { title: "Leader", cell: (one) => nodeName(cluster, one.leader), by: true },
          { title: "Replicas", cell: (one) => <Replicas store={one} cluster={cluster} /> },
          { title: "Mailboxes", cell: (one) => one.mailboxes.toLocaleString(), by: (one) => one.mailboxes },
          { title: "Size", cell: (one) => bytes(one.bytes), by: (one) => one.bytes },
          { title: "Quorum", cell: (one) => one.quorum ? <Badge color="green" variant="light">OK</Badge> : <Badge color="red" variant="filled">lost</Badge> },
        ]} />
      {store && <StoreDialog store={store} cluster={cluster} close={() => setOpened(null)} />}
    </>
  );
}

/** What a replica is short of, in words; empty when nothing. */
export function shortOf(replica: Replica): string {
  const parts = [];
  if (!replica.reachable) parts.push("unreachable");
  if (replica.lag) parts.push(`${replica.lag.toLocaleString()} entries behind`);
  if (replica.last_change) parts.push(`up to date as of ${when(replica.last_change)}`);
  if (replica.missing_bodies) parts.push(`${replica.missing_bodies.toLocaleString()} message bodies missing`);
  return parts.join(", ");
}

function Replicas({ store, cluster }: { store: Store; cluster: Cluster }) {
  return (
    <Stack gap={4}>
      {store.replicas.map((replica) => (
        <div key={replica.node}>
          <Group gap={6}>
            <Text size="sm" span>{nodeName(cluster, replica.node)}</Text>
            {!replica.voter && <Badge size="xs" color="gray" variant="light">non-voting</Badge>}
            {shortOf(replica) && <Text size="xs" c="orange" span>{shortOf(replica)}</Text>}
          </Group>
          {replica.progress !== null && replica.progress !== undefined && (
            <Progress value={replica.progress} size="sm" aria-label={`Replica on node ${replica.node}: ${Math.round(replica.progress)} %`} />
          )}
        </div>
      ))}
      {store.replicas.length < store.wanted && <Text size="xs" c="dimmed">Target: {store.wanted} replicas</Text>}
    </Stack>
  );
}

function StoreDialog({ store, cluster, close }: { store: Store; cluster: Cluster; close: () => void }) {
  const rights = useRights();
  const [order, setOrder] = useState<Order | null>(null);
  const [count, setCount] = useState<number | string>(store.wanted);
  const [leader, setLeader] = useState<string | null>(null);
  if (order) {
    const action = { promote: "Promote replica", set_replicas: "Change", transfer: "Transfer leadership" }[order.kind as string] ?? "Continue";
    return <OrderDialog title={`Store ${store.id}`} action={action} order={order} onClose={() => setOrder(null)} />;
  }
  const others = store.replicas.filter((replica) => replica.node !== store.leader && replica.voter)
    .map((replica) => ({ value: String(replica.node), label: nodeName(cluster, replica.node) }));
  return (
    <Editor title={`Store ${store.id}`} opened onClose={close}>
      <Stack>
        <Text>{store.mailboxes.toLocaleString()} mailboxes, {bytes(store.bytes)}. Home node: {nodeName(cluster, store.home)}. Leader: {nodeName(cluster, store.leader)}.</Text>
        <Replicas store={store} cluster={cluster} />
        {rights.full && (
          <>
            <Group align="flex-end">
              <NumberInput label="Number of replicas" value={count} onChange={setCount} min={1} max={5} allowDecimal={false} maw={160} />
              <Button variant="default" disabled={Number(count) === store.wanted || !count}
                onClick={() => setOrder({ kind: "set_replicas", store: store.id, replicas: Number(count) })}>Change</Button>
            </Group>
            {others.length > 0 && (
              <Group align="flex-end">
                <Select label="New leader" placeholder="Node" data={others} value={leader} onChange={setLeader} />
                <Button variant="default" disabled={!leader} onClick={() => setOrder({ kind: "transfer", store: store.id, node: Number(leader) })}>Transfer leadership</Button>
              </Group>
            )}
            {!store.quorum && (
              <Stack gap="xs">
                <Text size="sm">The store has lost quorum. If the other nodes cannot be recovered, promote one replica. Data that only those nodes held will be lost.</Text>
                <Group>
                  {store.replicas.filter((replica) => replica.reachable).map((replica) => (
                    <Button key={replica.node} color="red" variant="light" onClick={() => setOrder({ kind: "promote", store: store.id, node: replica.node })}>
                      Promote the replica on node {nodeName(cluster, replica.node)}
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
