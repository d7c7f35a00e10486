import { Alert, Badge, Button, Group, Paper, Progress, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, request, type Schemas, sentence } from "../../shared/api/client";
import { said, t } from "../../shared/language";
import { Confirm, fieldError, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { FileButton } from "../../shared/parts/file-button";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";
import { UpdateCheckSection } from "./update-check";

type Status = Schemas["UpdateStatus"];
type Round = Schemas["RollingUpdate"];

/** Largest part of a file that the node takes at a time. */
const PART = 1 << 20;

export function UpdatesPage() {
  const rights = useRights();
  const status = useQuery({ queryKey: ["updates"], queryFn: () => api("get", "/updates"), refetchInterval: 3000 });
  return (
    <Page title={t("Updates")} about={t("Appliances are updated one at a time. If a release fails on a node, that node rolls back automatically and the remaining nodes are not updated.")}>
      <Loaded query={status}>
        {(found) => (
          <Stack gap="lg">
            {found.round && <RoundPanel round={found.round} own={found.this_node} full={rights.full} />}
            <UpdateCheckSection status={found} />
            <Nodes status={found} />
            {rights.full && found.nodes.some((node) => node.appliance && node.node === found.this_node) && <Offer status={found} />}
            {rights.full && <WayBack status={found} />}
          </Stack>
        )}
      </Loaded>
    </Page>
  );
}

function Nodes({ status }: { status: Status }) {
  return (
    <Listing label={t("Nodes")} rows={status.nodes} rowKey={(node) => String(node.node)}
      columns={[
        { title: t("Node"), cell: (node) => `${node.node} (${node.host})` },
        { title: t("Version"), cell: (node) => <Group gap={6}>{node.running || "—"}{node.on_trial && <Badge color="yellow" variant="light">{t("verifying")}</Badge>}</Group> },
        { title: t("Status"), cell: (node) => [node.work, node.last, node.note].filter(Boolean).map(sentence).join(" ") || "—" },
      ]} />
  );
}

function RoundPanel({ round, own, full }: { round: Round; own: number; full: boolean }) {
  const queries = useQueryClient();
  const stop = useMutation({ mutationFn: () => api("delete", "/updates/round"), onSuccess: () => queries.invalidateQueries({ queryKey: ["updates"] }) });
  const all = round.done.length + round.waiting.length;
  const color = { running: "blue", done: "green", stopped: "red" }[round.state];
  const title = {
    running: t("The nodes are being updated to {version}", { version: round.version }),
    done: t("All nodes were updated to {version}", { version: round.version }),
    stopped: t("The update to {version} was stopped", { version: round.version }),
  }[round.state];
  return (
    <Alert color={color} variant="light" title={title} role="status">
      <Stack gap="xs">
        <Progress value={(100 * round.done.length) / Math.max(1, all)} color={color} aria-label={t("Update progress")} />
        <Text size="sm">{t("{done} of {total} nodes updated successfully.", { done: round.done.length, total: all })} {round.note && sentence(round.note)}</Text>
        <ProblemAlert error={stop.error} />
        {full && round.state === "running" && round.leader === own && (
          <Group><Button size="xs" variant="default" loading={stop.isPending} onClick={() => stop.mutate()}>{t("Stop after this node")}</Button></Group>
        )}
      </Stack>
    </Alert>
  );
}

/** Lets this node start the release that was good before. */
function WayBack({ status }: { status: Status }) {
  const queries = useQueryClient();
  const [asking, setAsking] = useState(false);
  const own = status.nodes.find((node) => node.node === status.this_node);
  const other = own?.installed.find((one) => one.version !== own.running && one.state.startsWith("good"));
  const revert = useMutation({
    mutationFn: () => api("post", "/updates/revert"),
    onSuccess: async () => {
      setAsking(false);
      await queries.invalidateQueries({ queryKey: ["updates"] });
    },
  });
  if (!other || status.round?.state === "running") return null;
  return (
    <Group>
      <Button variant="default" onClick={() => setAsking(true)}>{t("Roll back this node to {version}", { version: other.version })}</Button>
      <Confirm opened={asking} title={t("Roll back to {version}", { version: other.version })} action={t("Roll back")} busy={revert.isPending} error={revert.error}
        onConfirm={() => revert.mutate()} onClose={() => setAsking(false)}>
        <Text>{t("This node restarts immediately with the last working release. If the newer release has changed the data format, the node cannot start its services, and you must return to the newer release from the appliance console.")}</Text>
      </Confirm>
    </Group>
  );
}

/** Sends a file in parts; `told` hears how much has arrived. */
async function upload(file: File, told: (percent: number) => void): Promise<void> {
  for (let offset = 0; offset < file.size; offset += PART) {
    await request("put", `/updates/file?offset=${offset}&size=${file.size}`, file.slice(offset, offset + PART));
    told((100 * Math.min(file.size, offset + PART)) / file.size);
  }
}

function Offer({ status }: { status: Status }) {
  const queries = useQueryClient();
  const refresh = () => queries.invalidateQueries({ queryKey: ["updates"] });
  const [percent, setPercent] = useState(0);
  const [url, setUrl] = useState("");
  const [asking, setAsking] = useState(false);
  const send = useMutation({ mutationFn: (file: File) => upload(file, setPercent), onSettled: refresh });
  const fetch = useMutation({ mutationFn: () => api("post", "/updates/fetch", { body: { url: url.trim() } }), onSuccess: refresh });
  const begin = useMutation({
    mutationFn: () => api("post", "/updates/round", { body: { nodes: [] } }),
    onSuccess: async () => {
      setAsking(false);
      await refresh();
    },
  });
  const offered = status.offered;
  const coming = Boolean(offered && !offered.version && !offered.problem);
  const busy = send.isPending || coming || status.round?.state === "running";
  return (
    <Paper withBorder p="md">
      <Stack>
        <Title order={2} size="h4">{t("New release")}</Title>
        <Group align="flex-end">
          <FileButton onChange={(file) => file && send.mutate(file)} accept=".update" inputProps={{ "aria-label": t("Update file") }}>
            {(props) => <Button {...props} variant="default" disabled={busy}>{t("Upload a file")}</Button>}
          </FileButton>
          <TextInput label={t("Or download from a URL")} placeholder="https://" value={url} onChange={(e) => setUrl(e.currentTarget.value)} flex={1} miw={240}
            error={fieldError(fetch.error, "url")} autoCapitalize="none" spellCheck={false} />
          <Button variant="default" disabled={busy || url.trim() === ""} loading={fetch.isPending} onClick={() => fetch.mutate()}>{t("Download")}</Button>
        </Group>
        {send.isPending && <Progress value={percent} aria-label={t("Upload progress")} />}
        {coming && !send.isPending && <Text size="sm" role="status">{t("{n} MB received.", { n: Math.round((offered?.received ?? 0) / PART) })}</Text>}
        {offered?.problem && <Alert color="red" variant="light" role="alert" title={said(sentence(offered.problem))} />}
        <ProblemAlert error={send.error ?? fetch.error} />
        {offered?.version && (
          <Group>
            <Text>{t("Release {version} is ready to install. Its signature is valid.", { version: offered.version })}</Text>
            <Button disabled={busy} onClick={() => setAsking(true)}>{t("Update all nodes")}</Button>
          </Group>
        )}
        <Confirm opened={asking} title={t("Update to {version}", { version: offered?.version ?? "" })} action={t("Update all nodes")} busy={begin.isPending} error={begin.error}
          onConfirm={() => begin.mutate()} onClose={() => setAsking(false)}>
          <Text>{t("The nodes restart one at a time, and this node restarts last. While a node restarts, the other nodes serve its users. With a single node, mail is delayed for a few minutes.")}</Text>
        </Confirm>
      </Stack>
    </Paper>
  );
}
