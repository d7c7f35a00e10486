import { Alert, Badge, Button, Group, List, Paper, SimpleGrid, Stack, Tabs, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { said, t } from "../../../shared/language";
import { Loaded } from "../../../shared/parts/feedback";
import { Page } from "../../../shared/parts/page";
import { useRights } from "../../../shared/session";
import { AuthorityPanel } from "./authority";
import { FailedEntryAlert } from "./failed-entry";
import { FloatingAddresses } from "./floating";
import { InviteDialog, Invites } from "./invites";
import { LossTable, MatrixTable } from "./matrix";
import { Moves } from "./moves";
import { Nodes } from "./nodes";
import { Replication } from "./replication";
import { SiteMap } from "./site-map";
import { Snapshots } from "./snapshots";
import { Stores } from "./stores";

export type Cluster = Schemas["ClusterStatus"];

/** How often the page looks again, in milliseconds. */
export const LIVE = 2_000;

export function useCluster() {
  return useQuery({ queryKey: ["cluster", "status"], queryFn: () => api("get", "/cluster"), refetchInterval: LIVE });
}

export function ClusterPage() {
  const cluster = useCluster();
  const rights = useRights();
  const [inviting, setInviting] = useState(false);
  return (
    <Page title={t("Cluster")} about={t("The nodes of this cluster, the stores that hold the mailboxes, and the impact of losing a node.")}
      actions={rights.full && <Button onClick={() => setInviting(true)}>{t("Invite a node")}</Button>}>
      <Loaded query={cluster}>{(it) => <ClusterView cluster={it} />}</Loaded>
      {inviting && <InviteDialog close={() => setInviting(false)} />}
    </Page>
  );
}

function ClusterView({ cluster }: { cluster: Cluster }) {
  const waiting = cluster.moves.length;
  return (
    <Stack gap="lg">
      {cluster.failed_entries?.map((entry) => <FailedEntryAlert key={`${entry.group}/${entry.index}`} entry={entry} />)}
      {cluster.warnings.length > 0 && (
        <Alert color="yellow" variant="light" title={t("Needs attention")}>
          <List size="sm">{cluster.warnings.map((text) => <List.Item key={text} className="wrap">{said(sentence(text))}</List.Item>)}</List>
        </Alert>
      )}
      <Summary cluster={cluster} />
      <SiteMap cluster={cluster} />
      <Tabs defaultValue="nodes">
        <Tabs.List>
          <Tabs.Tab value="nodes">{t("Nodes")}</Tabs.Tab>
          <Tabs.Tab value="stores">{t("Stores")}</Tabs.Tab>
          <Tabs.Tab value="floating">{t("Floating address")}</Tabs.Tab>
          <Tabs.Tab value="replication">{t("Replication")}</Tabs.Tab>
          <Tabs.Tab value="reach">{t("Reachability")}</Tabs.Tab>
          <Tabs.Tab value="moves" rightSection={waiting > 0 && <Badge size="sm" circle>{waiting}</Badge>}>{t("Moves")}</Tabs.Tab>
          <Tabs.Tab value="invites">{t("Invitations")}</Tabs.Tab>
          <Tabs.Tab value="authority">{t("Certificates")}</Tabs.Tab>
          <Tabs.Tab value="snapshots">{t("Snapshots")}</Tabs.Tab>
        </Tabs.List>
        <Tabs.Panel value="nodes" pt="md"><Stack><Nodes cluster={cluster} /><LossTable cluster={cluster} /></Stack></Tabs.Panel>
        <Tabs.Panel value="stores" pt="md"><Stores cluster={cluster} /></Tabs.Panel>
        <Tabs.Panel value="floating" pt="md"><FloatingAddresses cluster={cluster} /></Tabs.Panel>
        <Tabs.Panel value="replication" pt="md"><Replication /></Tabs.Panel>
        <Tabs.Panel value="reach" pt="md"><MatrixTable cluster={cluster} /></Tabs.Panel>
        <Tabs.Panel value="moves" pt="md"><Moves /></Tabs.Panel>
        <Tabs.Panel value="invites" pt="md"><Invites /></Tabs.Panel>
        <Tabs.Panel value="authority" pt="md"><AuthorityPanel cluster={cluster} /></Tabs.Panel>
        <Tabs.Panel value="snapshots" pt="md"><Snapshots cluster={cluster} /></Tabs.Panel>
      </Tabs>
      {cluster.planned.length > 0 && (
        <Paper withBorder p="md">
          <Title order={2} size="h4" mb="xs">{t("Planned automatic actions")}</Title>
          <List size="sm">
            {cluster.planned.map((one) => <List.Item key={one.action} className="wrap">{sentence(one.action)} <Text span size="sm" c="dimmed">{sentence(one.reason)}</Text></List.Item>)}
          </List>
        </Paper>
      )}
    </Stack>
  );
}

/** A node as it is called in texts. */
export function nodeName(cluster: Cluster, id: number | null | undefined): string {
  if (id === null || id === undefined) return t("none|node");
  const host = cluster.nodes.find((node) => node.id === id)?.host;
  return host ? `${id} (${host.split(".")[0]})` : String(id);
}

function Summary({ cluster }: { cluster: Cluster }) {
  const group = cluster.domain_group;
  const sites = new Set(cluster.nodes.filter((node) => node.state !== "removed").map((node) => node.site));
  const isElsewhere = cluster.unreachable_sites?.groups.includes(0);
  const facts: [string, string, string?][] = [
    [t("Cluster"), cluster.name],
    [t("This node"), nodeName(cluster, cluster.this_node)],
    [t("Configuration leader"), isElsewhere ? t("unknown") : nodeName(cluster, group.leader)],
    [t("Quorum"), group.quorum ? t("OK") : isElsewhere ? t("in an unreachable site") : t("lost"), group.quorum ? undefined : "red"],
    [t("Voters"), group.voters.join(", ") || "—"],
    [t("Feature level"), String(group.level)],
    [t("Sites"), [...sites].join(", ") || "—"],
    [t("Settings"), cluster.settings_writable ? t("writable") : t("read-only"), cluster.settings_writable ? undefined : "red"],
  ];
  return (
    <Paper withBorder p="md">
      <SimpleGrid cols={{ base: 2, sm: 4 }}>
        {facts.map(([label, value, color]) => (
          <div key={label}>
            <Text size="sm" c="dimmed">{label}</Text>
            <Group gap={6}><Text className="wrap" c={color}>{value}</Text></Group>
          </div>
        ))}
      </SimpleGrid>
    </Paper>
  );
}
