// The notice that a jump of the clock has paused expiry, and the confirmation that resumes it.

import { Alert, Button, Checkbox, Stack, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api } from "../../shared/api/client";
import { when } from "../../shared/format";
import { t } from "../../shared/language";
import { Confirm, ProblemAlert } from "../../shared/parts/feedback";
import { useChange } from "../../shared/parts/sharing/home";

const REFRESH_INTERVAL_MS = 30_000;

export function ClockNotice({ mayConfirm }: { mayConfirm: boolean }): ReactElement {
  const { data: clock, error } = useQuery({ queryKey: ["clock"], queryFn: () => api("get", "/clock"), refetchInterval: REFRESH_INTERVAL_MS });
  // The dialog keeps its time, so that a later jump of the clock is not confirmed unseen.
  const [timeToConfirm, setTimeToConfirm] = useState<number | null>(null);
  if (!clock?.paused) return <ProblemAlert error={error} />;
  return (
    <Alert color="yellow" variant="light" title={t("Expiry is paused")}>
      <Stack gap="xs" align="flex-start">
        <Text size="sm">
          {t("The clock shows {now}, and the last trusted time is {expected}. Correct the clock, or confirm it if the server was shut down or restored.", { now: when(clock.now), expected: when(clock.guarded_time) })}
        </Text>
        {mayConfirm && <Button variant="default" onClick={() => setTimeToConfirm(clock.now)}>{t("Confirm the clock")}</Button>}
      </Stack>
      {timeToConfirm !== null && <ConfirmationDialog now={timeToConfirm} close={() => setTimeToConfirm(null)} />}
    </Alert>
  );
}

function ConfirmationDialog({ now, close }: { now: number; close: () => void }): ReactElement {
  const [restartPeriods, setRestartPeriods] = useState(false);
  const confirm = useChange(() => api("post", "/clock/confirm", { body: { now, restart_periods: restartPeriods } }), close);
  return (
    <Confirm opened title={t("Confirm the clock")} action={t("Resume expiry")} busy={confirm.isPending} error={confirm.error} onConfirm={() => confirm.mutate()} onClose={close}>
      <Stack>
        <Text size="sm">{t("Data that has expired by {now} will be erased permanently.", { now: when(now) })}</Text>
        <Checkbox label={t("Count the age of all existing data from now")} description={t("Select this if the server was installed with a clock that was behind.")}
          checked={restartPeriods} onChange={(event) => setRestartPeriods(event.currentTarget.checked)} />
      </Stack>
    </Confirm>
  );
}
