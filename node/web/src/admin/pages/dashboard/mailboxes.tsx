import { Anchor, Group, Stack, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";

import { api, type Schemas } from "../../../shared/api/client";
import { bytes } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Loaded } from "../../../shared/parts/feedback";
import { UsageBar } from "./cards";
import { Panel } from "./panel";

const SHOWN = 5;

export function FullestMailboxes() {
  const users = useQuery({ queryKey: ["users", "fullest"], queryFn: () => api("get", "/users", { query: { sort: "used_bytes", descending: true, limit: SHOWN } }) });
  return (
    <Panel title={t("Fullest mailboxes")}>
      <Loaded query={users}>
        {({ items }) => <Stack gap="sm" role="list">{items.map((user) => <Mailbox key={user.id} user={user} />)}</Stack>}
      </Loaded>
    </Panel>
  );
}

function Mailbox({ user }: { user: Schemas["UserView"] }) {
  const { used_bytes: used, effective_quota_bytes: quota } = user;
  const name = user.mail || user.name;
  return (
    <div role="listitem">
      <Group justify="space-between" gap="xs" wrap="nowrap">
        <Anchor component={Link} to={`/users/${user.id}`} size="sm" className="wrap">{name}</Anchor>
        <Text size="sm" className="number" flex="none">{quota ? t("{used} of {quota}", { used: bytes(used), quota: bytes(quota) }) : bytes(used)}</Text>
      </Group>
      {quota && typeof used === "number" ? <UsageBar share={used / quota} label={t("Quota usage of {name}", { name })} /> : null}
    </div>
  );
}
