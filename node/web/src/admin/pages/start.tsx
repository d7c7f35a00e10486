import { Alert, Anchor, Badge, Group, Paper, SimpleGrid, Stack, Table, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";

import { api, type Schemas, sentence } from "../../shared/api/client";
import { bytes, span } from "../../shared/format";
import { Loaded } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { useRights, useSession } from "../../shared/session";

export function StartPage() {
  const session = useSession().data;
  const rights = useRights();
  const name = session?.display_name || session?.name;
  if (!rights.read) {
    return (
      <Page title="Dashboard">
        <Paper withBorder p="lg">
          <Stack gap="xs">
            <Text>You are signed in as <b>{name}</b>.</Text>
            <Text>Your email address is <b>{session?.mail || "—"}</b>. The server name for your mail client is <b>{session?.host}</b>.</Text>
            <Anchor href="/mail">Mail, calendar and contacts</Anchor>
            <Anchor component={Link} to="/account">Your account</Anchor>
            <Anchor component={Link} to="/sorting">Mail rules and out of office</Anchor>
          </Stack>
        </Paper>
      </Page>
    );
  }
  return <StatusPage />;
}

function StatusPage() {
  const status = useQuery({ queryKey: ["status"], queryFn: () => api("get", "/status"), refetchInterval: 10_000 });
  return (
    <Page title="Dashboard">
      <Loaded query={status}>{(it) => <StatusView status={it} />}</Loaded>
    </Page>
  );
}

function StatusView({ status }: { status: Schemas["Status"] }) {
  const tiles: [string, number, string][] = [
    ["Users", status.counts.users, "/users"],
    ["Groups", status.counts.groups, "/groups"],
    ["Aliases", status.counts.aliases, "/aliases"],
    ["Contacts", status.counts.contacts, "/contacts"],
    ["Domains", status.counts.domains, "/domains"],
    ["Messages in the queue", status.counts.queue, "/queue"],
  ];
  return (
    <Stack gap="lg">
      {status.problems.length === 0 ? (
        <Alert color="green" variant="light" title="No problems detected" />
      ) : (
        status.problems.map((problem) => (
          <Alert key={problem.message} color={problem.grave ? "red" : "yellow"} variant="light"
            title={sentence(problem.message)}>
            {problem.remedy}
          </Alert>
        ))
      )}
      <SimpleGrid cols={{ base: 2, sm: 3, lg: 6 }}>
        {tiles.map(([label, count, to]) => (
          <Paper key={label} withBorder p="md" component={Link} to={to} className="clickable" td="none" c="inherit">
            <Text size="xl" fw={700} className="number">{count.toLocaleString()}</Text>
            <Text size="sm" c="dimmed">{label}</Text>
          </Paper>
        ))}
      </SimpleGrid>
      <Paper withBorder p="md">
        <Title order={2} size="h4" mb="sm">This node</Title>
        <SimpleGrid cols={{ base: 2, sm: 4 }}>
          <Fact label="Host" value={status.host} />
          <Fact label="Version" value={status.version} />
          <Fact label="Uptime" value={span(status.now - status.started)} />
          <Fact label="Free disk space" value={bytes(status.disk_free)} />
        </SimpleGrid>
      </Paper>
      <Paper withBorder p="md">
        <Title order={2} size="h4" mb="sm">Replication status</Title>
        <Table.ScrollContainer minWidth={420}>
          <Table>
            <Table.Thead>
              <Table.Tr><Table.Th>Replication group</Table.Th><Table.Th>Status</Table.Th><Table.Th>Log entries applied</Table.Th><Table.Th>Last checkpoint</Table.Th></Table.Tr>
            </Table.Thead>
            <Table.Tbody>
              {status.groups.map((group) => (
                <Table.Tr key={group.id}>
                  <Table.Td>{group.name}</Table.Td>
                  <Table.Td><GroupState group={group} /></Table.Td>
                  <Table.Td className="number">{group.applied} of {group.last_log}</Table.Td>
                  <Table.Td className="number">{group.checkpoint}</Table.Td>
                </Table.Tr>
              ))}
            </Table.Tbody>
          </Table>
        </Table.ScrollContainer>
      </Paper>
    </Stack>
  );
}

function GroupState({ group }: { group: Schemas["RaftGroup"] }) {
  if (group.failed) return <Badge color="red" variant="light">failed</Badge>;
  if (group.disk_full) return <Badge color="red" variant="light">disk full</Badge>;
  if (group.leader === null || group.leader === undefined) return <Badge color="yellow" variant="light">no leader</Badge>;
  return <Group gap={6}><Badge color="green" variant="light">leader: node {group.leader}</Badge></Group>;
}

function Fact({ label, value }: { label: string; value: string }) {
  return (
    <div>
      <Text size="sm" c="dimmed">{label}</Text>
      <Text className="wrap">{value}</Text>
    </div>
  );
}
