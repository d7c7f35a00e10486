import { Button, Group, Select, Stack, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Loaded } from "../../../shared/parts/feedback";
import { useSaveBlocker } from "../../../shared/parts/form";
import { OrderDialog } from "../../parts/order";
import { type Cluster, LIVE, nodeName } from "./cluster";

/** Where a user's mailbox is, and its move to another store. */
export function MailboxPlace({ user }: { user: Schemas["UserView"] }) {
  const place = useQuery({
    queryKey: ["cluster", "place", user.id],
    queryFn: async () => {
      // in this order: when a move is over, the mailbox is already where it went
      const cluster = await api("get", "/cluster");
      const { store } = await api("get", "/users/{id}", { at: { id: user.id } });
      return { cluster, store };
    },
    refetchInterval: LIVE,
  });
  return <Loaded query={place}>{({ cluster, store }) => <Place user={user} cluster={cluster} at={store} />}</Loaded>;
}

function Place({ user, cluster, at }: { user: Schemas["UserView"]; cluster: Cluster; at: Schemas["UserView"]["store"] }) {
  const [to, setTo] = useState<string | null>(null);
  const [asking, setAsking] = useState(false);
  useSaveBlocker(to !== null && t("The mailbox has not been moved. On the Mailbox tab, click “Move the mailbox” or clear the selected store."));
  if (at === null || at === undefined) return <Text size="sm" c="dimmed">{t("There is no mailbox yet.")}</Text>;
  const described = (id: number) => {
    const store = cluster.stores.find((one) => one.id === id);
    if (!store) return t("Store {id}", { id });
    const site = cluster.nodes.find((node) => node.id === store.home)?.site;
    const node = nodeName(cluster, store.home);
    return site ? t("Store {id}: node {node}, site {site}", { id, node, site }) : t("Store {id}: node {node}", { id, node });
  };
  const others = cluster.stores.filter((store) => store.id !== at).map((store) => ({ value: String(store.id), label: described(store.id) }));
  const move = cluster.moves.find((one) => one.account === user.id);
  return (
    <Stack>
      <div><Text size="sm" c="dimmed">{t("Mailbox location")}</Text><Text>{described(at)}</Text></div>
      {move ? (
        <Text role="status">{t("The mailbox is being moved to store {id}: {done} of {total} messages. All moves are listed under System › Cluster.", { id: move.to, done: move.messages_done, total: move.messages })}</Text>
      ) : others.length === 0 ? (
        <Text size="sm" c="dimmed">{t("There is no other store. Each node that joins the cluster adds one.")}</Text>
      ) : (
        <Group align="flex-end">
          <Select label={t("Target store")} placeholder={t("Store")} data={others} value={to} onChange={setTo} clearable miw={260} />
          <Button variant="default" disabled={!to} onClick={() => setAsking(true)}>{t("Move the mailbox")}</Button>
        </Group>
      )}
      {asking && to && (
        <OrderDialog title={t("Move the mailbox of {name}", { name: user.name })} action={t("Move")} order={{ kind: "move_mailbox", account: user.id, store: Number(to) }}
          onClose={() => { setAsking(false); setTo(null); }} />
      )}
    </Stack>
  );
}
