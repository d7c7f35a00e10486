// Messages that the node holds until their time.
import { Alert, Button, Group, Paper, Text } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";

import { t } from "../../shared/language";
import { Page } from "../../shared/parts/page";
import { longTime } from "../inbox/words";
import { calls, from, type Got, type Queried } from "../jmap/client";
import { useNews } from "../jmap/news";
import { accountsWith, jmapSession } from "../jmap/session";
import { complain } from "../notices";
import { queries } from "../queries";
import { reopenCancelled, ScheduledByOthers } from "../settings/scheduled-by-others";
import { cancel, type Submission } from "./sending";

type Waiting = Submission & { accountId: string; subject: string; envelope: { rcptTo: { email: string }[] } };

async function allWaiting(): Promise<Waiting[]> {
  const all: Waiting[] = [];
  for (const accountId of accountsWith(await jmapSession(), "submission")) {
    const [, { list }] = await calls<[Queried, Got<Waiting>]>([
      ["EmailSubmission/query", { accountId, filter: { undoStatus: "pending" } }],
      ["EmailSubmission/get", { accountId, "#ids": from(0, "EmailSubmission/query", "/ids"), properties: ["emailId", "sendAt", "subject", "envelope"] }],
    ]);
    all.push(...list.map((one) => ({ ...one, accountId })));
  }
  return all.sort((one, other) => one.sendAt.localeCompare(other.sendAt));
}

export default function WaitingPage() {
  const { data: all, error } = useQuery({ queryKey: ["waiting"], queryFn: allWaiting, staleTime: 0 });
  useNews(["EmailSubmission"], () => void queries.invalidateQueries({ queryKey: ["waiting"] }));
  const callBack = useMutation({
    mutationFn: (one: Waiting) => cancel(one.accountId, one),
    onSuccess: (_, { accountId, emailId }) => reopenCancelled(accountId, emailId),
    onError: complain,
  });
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
