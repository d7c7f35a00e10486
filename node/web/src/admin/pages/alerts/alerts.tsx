// System › Alerts: the active findings, the channels that receive them, and the silences.

import { Badge, Button, Group, Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { api, sentence } from "../../../shared/api/client";
import { said, t } from "../../../shared/language";
import { Loaded } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";
import { Page } from "../../../shared/parts/page";
import { useRights } from "../../../shared/session";
import { Channels } from "./channels";
import { SilenceEditor, Silences, type SilenceTarget } from "./silences";

export function AlertsPage(): ReactNode {
  const { full } = useRights();
  const alerts = useQuery({ queryKey: ["alerts"], queryFn: () => api("get", "/alerts"), refetchInterval: 5000 });
  const [target, setTarget] = useState<SilenceTarget | null>(null);
  return (
    <Page title={t("Alerts")} about={t("The cluster reports each problem once, reminds you daily, and tells you when the problem is resolved.")}>
      <Stack gap="xs">
        <Title order={2} size="h4">{t("Active alerts")}</Title>
        <Loaded query={alerts}>
          {(found) => found.length === 0 ? <Text c="dimmed">{t("No problems detected")}</Text> : (
            <Listing label={t("Active alerts")} rows={found} rowKey={(one) => `${one.kind} ${one.subject} ${one.message}`}
              columns={[
                { title: t("Problem"), cell: (one) => said(sentence(one.message)) },
                { title: t("Severity"), cell: (one) => <Badge color={one.grave ? "red" : "yellow"} variant="light" miw="max-content">{one.grave ? t("Critical") : t("Warning")}</Badge> },
                { title: t("Alert kind"), cell: (one) => one.kind },
                { title: t("Notifications"), cell: ({ kind = "", subject = "", silenced }) => silenced ? t("Silenced") : (
                  full ? <Button size="xs" variant="default" onClick={() => setTarget({ kind, subject })}>{t("Silence")}</Button> : t("Enabled")
                ) },
              ]} />
          )}
        </Loaded>
      </Stack>
      <Channels />
      <Stack gap="xs">
        <Group justify="space-between">
          <Title order={2} size="h4">{t("Silences")}</Title>
          {full && <Button variant="default" onClick={() => setTarget({ kind: "node_unreachable", subject: "" })}>{t("Add a silence")}</Button>}
        </Group>
        <Silences />
      </Stack>
      {target && <SilenceEditor target={target} close={() => setTarget(null)} />}
    </Page>
  );
}
