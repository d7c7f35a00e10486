import { Alert, Button, Group, List, Paper, Stack, Text, TextInput, Timeline, Title } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { said, t } from "../../shared/language";
import { ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { DeadTargets } from "../parts/dead-targets";
import { ForwardTable, IncompleteForwards } from "../parts/forward-table";

export function CheckPage() {
  const [address, setAddress] = useState("");
  const check = useMutation({ mutationFn: () => api("get", "/resolve", { query: { address: address.trim() } }) });
  const submit = (event: FormEvent) => {
    event.preventDefault();
    check.mutate();
  };
  return (
    <Page title={t("Address lookup")} about={t("Find out where mail for an address is delivered, and through which users, groups, aliases and patterns.")}>
      <form onSubmit={submit}>
        <Group align="flex-end">
          <TextInput label={t("Address")} value={address} onChange={(e) => setAddress(e.currentTarget.value)} required withAsterisk={false}
            flex={1} miw={180} maw={420} autoCapitalize="none" spellCheck={false} />
          <Button type="submit" loading={check.isPending}>{t("Look up")}</Button>
        </Group>
      </form>
      <ProblemAlert error={check.error} />
      {check.data && <Outcome found={check.data} />}
    </Page>
  );
}

function Outcome({ found }: { found: Schemas["ResolutionView"] }) {
  const [color, title] = found.accepted
    ? ["green", t("Mail for this address is accepted.")]
    : found.local_domain
      ? ["red", t("This address does not exist. Mail for it is rejected.")]
      : ["blue", t("This address is in an external domain. Mail for it is sent to another server.")];
  return (
    <Stack role="status">
      <Alert color={color} variant="light" title={title}>{found.limit && said(found.limit)}</Alert>
      <DeadTargets targets={found.removed_users} />
      {found.targets.length > 0 && (
        <Paper withBorder p="md">
          <Title order={2} size="h5" mb="xs">{t("Final recipients")}</Title>
          <List>
            {found.targets.map((target) => (
              <List.Item key={target.address}>{target.address} {!target.user && <Text span c="dimmed">{t("(external)")}</Text>}</List.Item>
            ))}
          </List>
        </Paper>
      )}
      {found.forwards_incomplete && <IncompleteForwards />}
      {found.forwards && found.forwards.length > 0 && (
        <Stack gap="xs">
          <Title order={2} size="h5">{t("Further forwarding")}</Title>
          <ForwardTable forwards={found.forwards} />
        </Stack>
      )}
      {found.steps.length > 0 && (
        <Paper withBorder p="md">
          <Title order={2} size="h5" mb="md">{t("Resolution steps")}</Title>
          <Timeline active={found.steps.length} bulletSize={14} lineWidth={2}>
            {found.steps.map((step, index) => (
              <Timeline.Item key={`${index}-${step.address}`} title={<span className="wrap">{step.address}</span>}>
                <Text size="sm" c="dimmed" className="wrap">{said(step.found)}</Text>
              </Timeline.Item>
            ))}
          </Timeline>
        </Paper>
      )}
    </Stack>
  );
}
