import { Badge, Stack, Text } from "@mantine/core";

import type { Schemas } from "../../../shared/api/client";
import { locale, t } from "../../../shared/language";
import { Loaded } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";
import { useStatus } from "../dashboard/queries";

/** The Raft counters of this node. */
export function Replication() {
  const status = useStatus();
  return (
    <Stack gap="sm">
      <Text size="sm" c="dimmed">{t("The replication groups on this node. These counters are needed only for troubleshooting.")}</Text>
      <Loaded query={status}>
        {({ groups }) => (
          <Listing label={t("Replication status")} rows={groups} rowKey={(group) => group.id}
            columns={[
              { title: t("Replication group"), cell: (group) => group.name },
              { title: t("Status"), cell: (group) => <GroupState group={group} /> },
              { title: t("Log entries applied"), cell: (group) => t("{applied} of {total}", { applied: group.applied, total: group.last_log }) },
              { title: t("Last checkpoint"), cell: (group) => group.checkpoint.toLocaleString(locale) },
            ]} />
        )}
      </Loaded>
    </Stack>
  );
}

function GroupState({ group }: { group: Schemas["RaftGroup"] }) {
  if (group.failed) return <Badge color="red" variant="light">{t("failed")}</Badge>;
  if (group.disk_full) return <Badge color="red" variant="light">{t("disk full")}</Badge>;
  if (typeof group.leader !== "number") return <Badge color="yellow" variant="light">{t("no leader")}</Badge>;
  return <Badge color="green" variant="light">{t("leader: node {id}", { id: group.leader })}</Badge>;
}
