import { Badge, Button, Checkbox, Group, SimpleGrid, Stack, Text, TextInput } from "@mantine/core";
import { useState } from "react";

import { type Schemas, sentence } from "../../../shared/api/client";
import { bytes, span, when } from "../../../shared/format";
import { plural, t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { Empty } from "../../../shared/parts/feedback";
import { type Order, OrderButton, OrderDialog } from "../../parts/order";
import { useRights } from "../../../shared/session";
import type { Cluster } from "./cluster";
import { InviteShown } from "./invites";
import { Sortable } from "../../parts/sortable";

type Node = Schemas["ClusterNode"];

export function NodeBadge({ node }: { node: Node }) {
  if (node.state === "removed") return <Badge color="gray" variant="light">{t("removed")}</Badge>;
  if (!node.reachable) return <Badge color="red" variant="filled">{t("unreachable")}</Badge>;
  if (node.state === "draining") return <Badge color="yellow" variant="light">{t("draining")}</Badge>;
  return <Badge color="green" variant="light">{t("active")}</Badge>;
}

const unknown = (value: number | null | undefined, text: (n: number) => string) => (value === null || value === undefined ? "—" : text(value));

export function Nodes({ cluster }: { cluster: Cluster }) {
  const [opened, setOpened] = useState<number | null>(null);
  // The replacement removes the node and its actions, and the invite code must outlast them.
  const [replacing, setReplacing] = useState<number | null>(null);
  const node = cluster.nodes.find((one) => one.id === opened);
  if (cluster.nodes.length === 0) return <Empty title={t("No nodes were found")} />;
  return (
    <>
      <Sortable label={t("Nodes")} rows={cluster.nodes} rowKey={(one) => one.id} onOpen={(one) => setOpened(one.id)}
        columns={[
          { title: t("Node"), cell: (one) => `${one.id} ${one.host}`, by: true },
          { title: t("Site"), cell: (one) => one.site, by: true },
          { title: t("Status"), cell: (one) => <NodeBadge node={one} /> },
          { title: t("Replication lag"), cell: (one) => unknown(one.domain_lag, (n) => plural(n, "{n} entry", "{n} entries")), by: (one) => one.domain_lag },
          { title: t("Leader of stores"), cell: (one) => one.stores_led.join(", ") || "—" },
          { title: t("Free disk space"), cell: (one) => bytes(one.disk_free), by: (one) => one.disk_free },
          { title: t("Version"), cell: (one) => one.version || "—", by: true },
        ]} />
      {node && <NodeDialog node={node} cluster={cluster} close={() => setOpened(null)} onReplace={() => setReplacing(node.id)} />}
      {replacing !== null && (
        <OrderDialog title={t("Replace node {id}", { id: replacing })} action={t("Replace")} order={{ kind: "replace", node: replacing }} onClose={() => setReplacing(null)}
          after={(outcome) => outcome.invite ? <InviteShown invite={outcome.invite} /> : <Text>{t("The node is being replaced.")}</Text>} />
      )}
    </>
  );
}

function NodeDialog({ node, cluster, close, onReplace }: { node: Node; cluster: Cluster; close: () => void; onReplace: () => void }) {
  const rights = useRights();
  const facts: [string, string][] = [
    [t("Site"), node.site],
    [t("Addresses"), node.addresses.join(", ") || "—"],
    [t("Version"), t("{version}, feature level {level}", { version: node.version || "—", level: node.level })],
    [t("Uptime"), node.uptime === null || node.uptime === undefined ? "—" : span(node.uptime * 1000)],
    [t("Node certificate"), unknown(node.certificate_days, (n) => plural(n, "{n} day left", "{n} days left"))],
    [t("Clock offset"), unknown(node.clock_difference_ms, (n) => t("{n} ms from this node", { n }))],
    [t("Disk"), t("{free} free of {total}", { free: bytes(node.disk_free), total: bytes(node.disk_total) })],
    [t("Replication lag"), unknown(node.domain_lag, (n) => plural(n, "{n} configuration log entry", "{n} configuration log entries"))],
    [t("Leader of stores"), node.stores_led.join(", ") || "—"],
    [t("Store replicas"), node.stores_held.join(", ") || "—"],
  ];
  return (
    <Editor title={t("Node {id}: {host}", { id: node.id, host: node.host })} opened onClose={close}>
      <Stack>
        <Group gap="xs">
          <NodeBadge node={node} />
          {node.since && <Text size="sm" c="dimmed">{t("since {time}", { time: when(node.since) })}</Text>}
        </Group>
        {node.problem && <Text c="red" className="wrap">{sentence(node.problem)}</Text>}
        <SimpleGrid cols={{ base: 1, xs: 2 }}>
          {facts.map(([label, value]) => <div key={label}><Text size="sm" c="dimmed">{label}</Text><Text className="wrap">{value}</Text></div>)}
        </SimpleGrid>
        {node.what_if_lost && <div><Text size="sm" c="dimmed">{t("If the node were lost now")}</Text><Text className="wrap">{sentence(node.what_if_lost)}</Text></div>}
        {rights.full && node.state !== "removed" && <Actions node={node} self={node.id === cluster.this_node} onReplace={onReplace} />}
      </Stack>
    </Editor>
  );
}

function Actions({ node, self, onReplace }: { node: Node; self: boolean; onReplace: () => void }) {
  const id = node.id;
  return (
    <Group>
      <SiteButton node={node} />
      {node.state === "draining"
        ? <OrderButton label={t("Reactivate")} title={t("Reactivate node {id}", { id })} order={{ kind: "activate", node: id }} />
        : <OrderButton label={t("Drain")} title={t("Drain node {id}", { id })} order={{ kind: "drain", node: id }} />}
      {!node.reachable && <Button variant="default" onClick={onReplace}>{t("Replace")}</Button>}
      {self
        ? <OrderButton label={t("Leave|cluster")} title={t("Leave the cluster")} order={{ kind: "leave" }} button={{ color: "red", variant: "light" }} />
        : <RemoveNode node={node} />}
    </Group>
  );
}

function SiteButton({ node }: { node: Node }) {
  const [site, setSite] = useState<string | null>(null);
  const [order, setOrder] = useState<Order | null>(null);
  if (order) {
    return <OrderDialog title={t("Change the site of node {id}", { id: node.id })} action={t("Change")} order={order} onClose={() => { setOrder(null); setSite(null); }} />;
  }
  if (site === null) return <Button variant="default" onClick={() => setSite(node.site)}>{t("Change the site")}</Button>;
  return (
    <Group align="flex-end">
      <TextInput label={t("Site")} value={site} onChange={(e) => setSite(e.currentTarget.value)} maxLength={64} />
      <Button variant="default" disabled={site.trim() === "" || site.trim() === node.site}
        onClick={() => setOrder({ kind: "set_site", node: node.id, site: site.trim() })}>{t("Next|step")}</Button>
    </Group>
  );
}

function RemoveNode({ node }: { node: Node }) {
  const [opened, setOpened] = useState(false);
  const [force, setForce] = useState(false);
  return (
    <>
      <Button color="red" variant="light" onClick={() => setOpened(true)}>{t("Remove")}</Button>
      {opened && (
        <OrderDialog title={t("Permanently remove node {id}", { id: node.id })} action={t("Remove")} order={{ kind: "remove", node: node.id, force }}
          onClose={() => { setOpened(false); setForce(false); }}>
          {!node.reachable && (
            <Checkbox checked={force} onChange={(e) => setForce(e.currentTarget.checked)} label={t("Force removal: the node has failed permanently, and I accept that data may be lost")} />
          )}
        </OrderDialog>
      )}
    </>
  );
}
