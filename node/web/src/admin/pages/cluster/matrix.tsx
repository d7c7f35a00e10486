import { Paper, Table, Text, Title } from "@mantine/core";

import { sentence } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Empty } from "../../../shared/parts/feedback";
import { type Cluster, nodeName } from "./cluster";

/** A round trip as people read it. */
export function roundTrip(microseconds: number | null | undefined): string {
  if (microseconds === null || microseconds === undefined) return t("reachable");
  const milliseconds = microseconds / 1000;
  return milliseconds < 10 ? `${milliseconds.toFixed(1)} ms` : `${Math.round(milliseconds)} ms`;
}

/** Who reaches whom: rows ask, columns answer. */
export function MatrixTable({ cluster }: { cluster: Cluster }) {
  const members = cluster.nodes.filter((node) => node.state !== "removed");
  if (members.length < 2) return <Empty title={t("The cluster has only one node")}>{t("With two or more nodes, this tab shows the connectivity and latency between them.")}</Empty>;
  const cell = (from: number, to: number) => {
    if (from === to) return <Text c="dimmed" size="sm">—</Text>;
    const link = cluster.matrix.find((one) => one.from === from && one.to === to);
    if (!link) return <Text c="dimmed" size="sm">{t("unknown")}</Text>;
    if (!link.reachable) return <Text c="red" fw={600} size="sm" title={link.problem}>{t("unreachable")}</Text>;
    return <Text size="sm" className="number">{roundTrip(link.round_trip_us)}</Text>;
  };
  return (
    <Paper withBorder p="md">
      <Text size="sm" c="dimmed" mb="sm">{t("The round-trip time from the node in each row to the node in each column.")}</Text>
      <Table.ScrollContainer minWidth={360}>
        <Table aria-label={t("Round-trip times")}>
          <Table.Thead>
            <Table.Tr><Table.Th />{members.map((node) => <Table.Th key={node.id} scope="col">{nodeName(cluster, node.id)}</Table.Th>)}</Table.Tr>
          </Table.Thead>
          <Table.Tbody>
            {members.map((from) => (
              <Table.Tr key={from.id}>
                <Table.Th scope="row">{nodeName(cluster, from.id)}</Table.Th>
                {members.map((to) => <Table.Td key={to.id}>{cell(from.id, to.id)}</Table.Td>)}
              </Table.Tr>
            ))}
          </Table.Tbody>
        </Table>
      </Table.ScrollContainer>
    </Paper>
  );
}

/** What would be lost with each node. */
export function LossTable({ cluster }: { cluster: Cluster }) {
  const members = cluster.nodes.filter((node) => node.state !== "removed" && node.what_if_lost);
  if (members.length === 0) return null;
  return (
    <Paper withBorder p="md">
      <Title order={2} size="h4" mb="xs">{t("If a node were lost now")}</Title>
      <Table aria-label={t("If a node were lost")}>
        <Table.Tbody>
          {members.map((node) => (
            <Table.Tr key={node.id}><Table.Th scope="row" w="30%">{nodeName(cluster, node.id)}</Table.Th><Table.Td className="wrap">{sentence(node.what_if_lost)}</Table.Td></Table.Tr>
          ))}
        </Table.Tbody>
      </Table>
    </Paper>
  );
}
