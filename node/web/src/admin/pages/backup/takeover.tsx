// The standby of a restored cluster, and the action that ends it.

import { Badge, Button, Checkbox, Group, Paper, Stack, Text, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { when } from "../../../shared/format";
import { said, t } from "../../../shared/language";
import { Confirm } from "../../../shared/parts/feedback";
import { useRights } from "../../../shared/session";

type Step = Schemas["TakeoverStep"];

function StepLine({ step }: { step: Step }): ReactElement {
  const [color, label] = {
    planned: ["blue", t("Automatic|step")],
    done: ["green", t("Done|step")],
    failed: ["red", t("Failed|step")],
    manual: ["yellow", t("By hand|step")],
  }[step.state];
  return (
    <Group component="li" wrap="nowrap" align="baseline">
      <Badge color={color} variant="light" miw={110}>
        {label}
      </Badge>
      <Text className="wrap">
        {said(sentence(step.task))} {said(sentence(step.error ?? ""))}
      </Text>
    </Group>
  );
}

export function Takeover(): ReactElement | null {
  const queries = useQueryClient();
  const rights = useRights();
  const [isAsking, setAsking] = useState(false);
  const [force, setForce] = useState(false);
  const preview = useQuery({ queryKey: ["takeover"], queryFn: () => api("get", "/takeover") });
  const takeover = useMutation({
    mutationFn: () => api("post", "/takeover", { body: { force } }),
    onSuccess: () => setAsking(false),
    onSettled: () => queries.invalidateQueries(),
  });
  const shown = takeover.data ?? preview.data;
  if (!shown?.backup) return null;
  const title = shown.standby
    ? t("Take over from the original cluster")
    : t("This cluster has taken over");
  return (
    <Paper withBorder p="md" mb="lg" component="section" aria-label={title}>
      <Stack align="flex-start">
        <Title order={2} size="h4">
          {title}
        </Title>
        <Text>
          {t("This cluster was restored from the backup of {time}.", { time: when(shown.backup) })}
        </Text>
        <Stack component="ul" gap="xs" p={0} m={0}>
          {shown.steps.map((step) => (
            <StepLine key={step.task} step={step} />
          ))}
        </Stack>
        {shown.standby && rights.full && (
          <Button onClick={() => setAsking(true)}>{t("Take over")}</Button>
        )}
      </Stack>
      <Confirm
        opened={isAsking}
        title={t("Take over from the original cluster")}
        action={t("Take over")}
        busy={takeover.isPending}
        error={takeover.error}
        onConfirm={() => takeover.mutate()}
        onClose={() => setAsking(false)}
      >
        {t(
          "Take over only if the original cluster is shut down permanently. It loses single sign-on and its backup destinations.",
        )}
        {shown.running_nodes.length > 0 && (
          <Checkbox
            mt="md"
            checked={force}
            onChange={(event) => setForce(event.currentTarget.checked)}
            label={t("{addresses} accepts connections, but is not a node of the original cluster", {
              addresses: shown.running_nodes.join(", "),
            })}
          />
        )}
      </Confirm>
    </Paper>
  );
}
