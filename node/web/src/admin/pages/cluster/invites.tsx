import { Alert, Badge, Button, Code, CopyButton, Group, Paper, Select, Stack, Text, TextInput } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { QRCodeSVG } from "qrcode.react";
import { type FormEvent, useEffect, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Dialog, useKeepOpen } from "../../../shared/parts/dialog";
import { Confirm, Empty, fieldError, Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";
import { RemoveButton } from "../../../shared/parts/remove";
import { useRights } from "../../../shared/session";
import { BranchChoice } from "../../parts/branch-choice";
import { useSettings } from "../../settings/setting";
import { LIVE } from "./cluster";

type Invite = Schemas["NewInvite"];
type Known = Schemas["InviteView"];

const CLIENT_HOST_NAME = "clients.host_name";

const LIFETIMES = [
  { value: "15", label: t("15 minutes") },
  { value: "60", label: t("1 hour") },
  { value: "1440", label: t("1 day") },
  { value: "10080", label: t("7 days") },
];

/** A span of time as a clock that runs down. */
export function remaining(milliseconds: number): string {
  const seconds = Math.max(0, Math.floor(milliseconds / 1000));
  const two = (number: number) => String(number).padStart(2, "0");
  const [hours, minutes] = [Math.floor(seconds / 3600), Math.floor((seconds % 3600) / 60)];
  return hours > 0 ? `${hours}:${two(minutes)}:${two(seconds % 60)}` : `${minutes}:${two(seconds % 60)}`;
}

export function InviteDialog({ close }: { close: () => void }) {
  const queries = useQueryClient();
  const [host, setHost] = useState("");
  const [minutes, setMinutes] = useState("60");
  const [clientHost, setClientHost] = useState("");
  const [independent, setIndependent] = useState<boolean | null>(null);
  const lacksClientHost = useSettings().data?.some((setting) => setting.name === CLIENT_HOST_NAME && setting.value === "");
  const make = useMutation({
    mutationFn: async () => {
      // The name is set first, so that an invalid one does not leave an unused invitation behind.
      const value = clientHost.trim();
      if (value) await api("put", "/settings/{name}", { at: { name: CLIENT_HOST_NAME }, body: { value } });
      return api("post", "/cluster/invites", { body: { host: host.trim(), minutes: Number(minutes), independent: independent ?? undefined } });
    },
    onSuccess: () => queries.invalidateQueries(),
  });
  useKeepOpen(make.isPending);
  const submit = (event: FormEvent) => {
    event.preventDefault();
    make.mutate();
  };
  return (
    <Dialog opened isForm={!make.data} onClose={close} title={t("Invite a node")} centered size="lg">
      {make.data ? (
        <Stack>
          <InviteShown invite={make.data} lifetime={Number(minutes) * 60_000} />
          <Group justify="flex-end"><Button onClick={close}>{t("Close")}</Button></Group>
        </Stack>
      ) : (
        <form onSubmit={submit}>
          <Stack>
            <Text>{t("An invite code allows one new node to join this cluster. Keep the code secret: it gives the same access to your data as a server’s disk.")}</Text>
            <TextInput label={t("Host name of the new node")} description={t("If you enter a host name, only a node with that name can use the code.")} placeholder={t("Any|host")} value={host}
              onChange={(e) => setHost(e.currentTarget.value)} error={fieldError(make.error, "host")} autoCapitalize="none" spellCheck={false} />
            {lacksClientHost && (
              <TextInput label={t("Client host name")} description={t("Enter a name that reaches the cluster as a whole, and create it in DNS. If it is empty, each node gives clients its own host name, and they cannot fail over.")} placeholder="mail.example.com" value={clientHost}
                onChange={(e) => setClientHost(e.currentTarget.value)} error={fieldError(make.error, "value")} autoCapitalize="none" spellCheck={false} />
            )}
            <BranchChoice value={independent} onChange={setIndependent} />
            <Select label={t("Valid for")} data={LIFETIMES} value={minutes} allowDeselect={false} onChange={(value) => setMinutes(value ?? "60")} />
            <ProblemAlert error={make.error} />
            <Group justify="flex-end">
              <Button variant="default" onClick={close}>{t("Cancel")}</Button>
              <Button type="submit" loading={make.isPending}>{t("Create invitation")}</Button>
            </Group>
          </Stack>
        </form>
      )}
    </Dialog>
  );
}

/** The code, once: as text, as a picture to scan, and how long it is still good. `lifetime`: milliseconds from now. */
export function InviteShown({ invite, lifetime }: { invite: Invite; lifetime?: number }) {
  // The clock of the browser may be wrong: counted from now.
  const [end] = useState(() => performance.now() + (lifetime ?? invite.expires - Date.now()));
  const [left, setLeft] = useState(end - performance.now());
  useEffect(() => {
    const timer = setInterval(() => setLeft(end - performance.now()), 1000);
    return () => clearInterval(timer);
  }, [end]);
  useKeepOpen();
  const command = `posthouse join ${invite.code}`;
  return (
    <Stack>
      <Alert color="yellow" variant="light" title={t("This code is shown only once")}>{t("Anyone who has the code can add one node to the cluster.")}</Alert>
      <Group align="flex-start" wrap="wrap">
        <Paper p="xs" bg="white"><QRCodeSVG value={invite.code} size={208} level="M" title={t("QR code")} /></Paper>
        <Stack gap="xs" flex={1} miw={240}>
          <Text fw={600} size="sm">{t("Code")}</Text>
          <Code block className="pre" aria-label={t("Code")}>{invite.code}</Code>
          <Group>
            <CopyButton value={invite.code}>
              {({ copied, copy }) => <Button size="xs" variant="default" onClick={copy}>{copied ? t("Copied") : t("Copy the code")}</Button>}
            </CopyButton>
            {left > 0
              ? <Text size="sm" role="timer" className="number">{t("Expires in {time}", { time: remaining(left) })}</Text>
              : <Text size="sm" c="red" role="timer">{t("Expired")}</Text>}
          </Group>
        </Stack>
      </Group>
      <Text size="sm">{t("On the new node, select “Join an existing cluster” in the setup wizard, or run this command:")}</Text>
      <Code block className="pre">{command}</Code>
      <Text size="sm" c="dimmed">{t("The new node must be able to reach one of these addresses: {addresses}", { addresses: invite.addresses.join(", ") })}</Text>
    </Stack>
  );
}

const STATES: Record<Known["state"], [string, string]> = {
  open: [t("valid"), "blue"],
  used: [t("used|invitation"), "green"],
  expired: [t("expired"), "gray"],
  revoked: [t("revoked"), "gray"],
};

/** A node that knocked with the code and waits until an administrator lets it in. */
function Admit({ invite, node, allowed }: { invite: string; node: Schemas["WaitingNode"]; allowed: boolean }) {
  const queries = useQueryClient();
  const [asking, setAsking] = useState(false);
  const admit = useMutation({
    mutationFn: () => api("post", "/cluster/invites/{id}/admit", { at: { id: invite }, body: { fingerprint: node.fingerprint } }),
    onSuccess: async () => {
      setAsking(false);
      await queries.invalidateQueries({ queryKey: ["cluster"] });
    },
  });
  return (
    <>
      <Group gap="xs">
        <Text size="sm">{t("{host} at {address}", { host: node.host, address: node.from })}</Text>
        {allowed && <Button size="xs" onClick={() => { admit.reset(); setAsking(true); }}>{t("Approve")}</Button>}
      </Group>
      <Confirm opened={asking} title={t("Allow {host} to join?", { host: node.host })} action={t("Approve")} busy={admit.isPending} error={admit.error}
        onConfirm={() => admit.mutate()} onClose={() => setAsking(false)}>
        <Text>{t("The new node must show the same fingerprint. If the fingerprints differ, the code has been compromised: revoke the invitation.")}</Text>
        <Code block className="pre" aria-label={t("Fingerprint")}>{node.fingerprint}</Code>
      </Confirm>
    </>
  );
}

export function Invites() {
  const rights = useRights();
  const invites = useQuery({ queryKey: ["cluster", "invites"], queryFn: () => api("get", "/cluster/invites"), refetchInterval: LIVE });
  return (
    <Loaded query={invites}>
      {(found) => found.length === 0 ? (
        <Empty title={t("There are no invitations")}>{t("Click “Invite a node” to create one.")}</Empty>
      ) : (
        <Listing label={t("Invitations")} rows={found} rowKey={(one) => one.id}
          columns={[
            { title: t("Host name"), cell: (one) => one.host || t("any node") },
            { title: t("Status"), cell: (one) => (
              <Badge color={STATES[one.state][1]} variant="light">
                {one.state === "used" && one.node ? t("node {id} joined", { id: one.node }) : STATES[one.state][0]}
              </Badge>
            ) },
            { title: t("Awaiting approval"), cell: (one) => one.waiting ? <Admit invite={one.id} node={one.waiting} allowed={rights.full} /> : null },
            { title: t("Created"), cell: (one) => when(one.created) },
            { title: t("Valid until"), cell: (one) => when(one.expires) },
            { title: "", cell: (one) => rights.full && one.state === "open" ? (
              <RemoveButton label={t("Revoke")} what={one.host ? t("the invitation for {host}", { host: one.host }) : t("the invitation")} consequence={t("The invite code will no longer be accepted.")} onRemoved={() => undefined}
                remove={() => api("delete", "/cluster/invites/{id}", { at: { id: one.id } })} />
            ) : null },
          ]} />
      )}
    </Loaded>
  );
}
