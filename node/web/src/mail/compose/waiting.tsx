// Messages that the node holds until their time.
import { Alert, Button, Group, Paper, Text } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";

import { t } from "../../shared/language";
import { Page } from "../../shared/parts/page";
import { longTime } from "../inbox/words";
import { accountsWith, jmapSession } from "../jmap/session";
import { complain } from "../notices";
import { ScheduledByOthers } from "../settings/scheduled-by-others";
import { cancelScheduled, loadPending, type Pending } from "./scheduled";

async function allWaiting(): Promise<Pending[]> {
  const all: Pending[] = [];
  for (const accountId of accountsWith(await jmapSession(), "submission")) all.push(...(await loadPending(accountId)));
  return all.sort((one, other) => one.sendAt.localeCompare(other.sendAt));
}

export default function WaitingPage() {
  const { data: all, error } = useQuery({ queryKey: ["waiting"], queryFn: allWaiting, staleTime: 0 });
  const callBack = useMutation({ mutationFn: cancelScheduled, onError: complain });
  return (
    <Page title={t("Scheduled messages")} about={t("The server sends these messages on schedule, even when this computer is off. Deleting one from Sent does not cancel it.")}>
      {error && <Alert color="red">{error.message}</Alert>}
      {all?.map((one) => (
        <Paper key={one.id} withBorder p="md">
          <Group justify="space-between">
            <div className="wrap">
              <Text fw={600} dir="auto">{one.subject || t("(no subject)")}</Text>
              <Text size="sm" c="dimmed">{longTime(one.sendAt)} · {one.envelope.rcptTo.map(({ email }) => email).join(", ")}</Text>
            </div>
            <Button variant="default" size="xs" aria-description={one.subject} disabled={callBack.isPending} onClick={() => callBack.mutate(one)}>{t("Cancel send")}</Button>
          </Group>
        </Paper>
      ))}
      <ScheduledByOthers fallback={all?.length === 0 && <Text c="dimmed">{t("No messages are scheduled.")}</Text>} />
    </Page>
  );
}
