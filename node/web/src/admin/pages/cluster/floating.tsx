import { Alert, Badge, Button, Group, List, Paper, Stack, Text, Textarea, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { useBase } from "../../../shared/api/base";
import { api, type Schemas, sentence } from "../../../shared/api/client";
import { lines, when } from "../../../shared/format";
import { said, t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { Confirm, fieldError, Loaded } from "../../../shared/parts/feedback";
import { RemoveButton } from "../../../shared/parts/remove";
import { useRights } from "../../../shared/session";
import { useSettings } from "../../settings/setting";
import { type Cluster, LIVE, nodeName } from "./cluster";

type View = Schemas["FloatingAddressView"];

/** The floating address of each site, with its holder and the form that configures it. */
export function FloatingAddresses({ cluster }: { cluster: Cluster }) {
  const views = useQuery({ queryKey: ["cluster", "floating"], queryFn: () => api("get", "/floating-addresses"), refetchInterval: LIVE });
  const members = cluster.nodes.filter((node) => node.state !== "removed");
  return (
    <Stack>
      <Text>{t("One node of a site holds the floating address. If that node fails, another node takes the address over, and clients reconnect.")}</Text>
      <Loaded query={views}>
        {(found) => [...new Set([...members, ...found].map((one) => one.site))].map((site) => (
          <Site key={site} cluster={cluster} site={site} view={found.find((one) => one.site === site)} />
        ))}
      </Loaded>
    </Stack>
  );
}

function Site({ cluster, site, view }: { cluster: Cluster; site: string; view?: View }) {
  const rights = useRights();
  const settings = useSettings();
  const hostName = String(settings.data?.find((setting) => setting.name === "clients.host_name")?.value ?? "");
  const [editing, setEditing] = useState(false);
  return (
    <Paper withBorder p="md">
      <Stack>
        <Group justify="space-between">
          <Title order={2} size="h4">{t("Site {site}", { site })}</Title>
          {rights.full && (
            <Group>
              {view && <TestButton view={view} />}
              <Button variant="default" disabled={!settings.data} onClick={() => setEditing(true)}>{view ? t("Change") : t("Set up a floating address")}</Button>
            </Group>
          )}
        </Group>
        {view ? <SiteState cluster={cluster} view={view} /> : <Text size="sm" c="dimmed">{t("This site has no floating address.")}</Text>}
        {editing && <AddressEditor site={site} before={view} hostName={hostName} close={() => setEditing(false)} />}
      </Stack>
    </Paper>
  );
}

function SiteState({ cluster, view }: { cluster: Cluster; view: View }) {
  return (
    <>
      <Text fw={600} className="wrap">{view.addresses.join(", ")}</Text>
      {typeof view.holder !== "number" && (
        <Alert color="red" variant="light">
          {view.active ? t("No responding node holds this address.") : t("This address was restored from a backup and is inactive. Make sure that the original cluster is shut down, and then save the address again.")}
        </Alert>
      )}
      <List listStyleType="none" spacing="xs" size="sm">
        {view.nodes.map((node) => (
          <List.Item key={node.id} className="wrap">
            {node.host}{" "}
            {node.id === view.holder && <Badge variant="light" color="green">{t("Holder")}</Badge>}{" "}
            {node.id !== view.holder && <Badge variant="light" color={node.eligible ? "gray" : "yellow"}>{node.eligible ? t("Eligible") : t("Not eligible")}</Badge>}{" "}
            {node.reason && said(sentence(node.reason))}
          </List.Item>
        ))}
      </List>
      {view.last_test && <TestResult cluster={cluster} test={view.last_test} />}
    </>
  );
}

function TestResult({ cluster, test }: { cluster: Cluster; test: Schemas["FailoverTest"] }) {
  const title = t("Failover test of {time}", { time: when(test.started) });
  if (test.error) return <Alert color="red" variant="light" title={title}>{said(sentence(test.error))}</Alert>;
  if (typeof test.duration_ms !== "number") return <Alert variant="light" title={title}>{t("The test is running.")}</Alert>;
  const values = { old: nodeName(cluster, test.old_holder), new: nodeName(cluster, test.new_holder), n: test.duration_ms };
  return <Alert color="green" variant="light" title={title}>{t("The address moved from node {old} to node {new} in {n} ms.", values)}</Alert>;
}

function TestButton({ view }: { view: View }) {
  const queries = useQueryClient();
  const [asking, setAsking] = useState(false);
  const start = useMutation({
    mutationFn: () => api("post", "/floating-addresses/test", { query: { site: view.site } }),
    onSuccess: async () => {
      setAsking(false);
      await queries.invalidateQueries({ queryKey: ["cluster", "floating"] });
    },
  });
  return (
    <>
      <Button variant="default" onClick={() => { start.reset(); setAsking(true); }}>{t("Test failover")}</Button>
      <Confirm opened={asking} title={t("Test failover")} action={t("Move the address")} busy={start.isPending} error={start.error} onConfirm={() => start.mutate()} onClose={() => setAsking(false)}>
        <Text>{t("The address moves to another node and stays there. Clients that are connected to it must reconnect.")}</Text>
      </Confirm>
    </>
  );
}

function AddressEditor({ site, before, hostName, close }: { site: string; before?: View; hostName: string; close: () => void }) {
  const queries = useQueryClient();
  const [addresses, setAddresses] = useState((before?.addresses ?? []).join("\n"));
  const [name, setName] = useState(hostName);
  const base = useBase(before, { list: { path: "/floating-addresses", find: (all: View[]) => all.find((one) => one.site === site) } });
  const save = useMutation({
    mutationFn: () => api("put", "/floating-addresses", { query: { site }, body: { addresses: lines(addresses), host_name: name === hostName ? null : name }, base }),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={t("Floating address of site {site}", { site })} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}
      extra={before && <RemoveButton what={before.addresses.join(", ")} consequence={t("Clients that use this address will no longer reach the cluster.")} onRemoved={close} remove={() => api("delete", "/floating-addresses", { query: { site } })} />}>
      <Textarea label={t("IP addresses")} description={t("Enter unused IPv4 or IPv6 addresses from the subnet of the site’s nodes, one per line. The nodes check that no other host uses them.")}
        required autosize minRows={2} value={addresses} error={fieldError(save.error, "addresses")} onChange={(e) => setAddresses(e.currentTarget.value)} autoCapitalize="none" spellCheck={false} data-autofocus />
      <TextInput label={t("Client host name")} description={t("Clients in all sites use this name. Point its DNS records to the floating address.")} placeholder="mail.example.com"
        value={name} error={fieldError(save.error, "host_name")} onChange={(e) => setName(e.currentTarget.value)} autoCapitalize="none" spellCheck={false} />
    </Editor>
  );
}
