// The steps that follow when the directory disables or deletes a user of a domain.

import {
  Alert,
  Checkbox,
  Fieldset,
  Group,
  NumberInput,
  Stack,
  Text,
  Textarea,
} from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { useBase } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { fieldError, ProblemAlert } from "../../shared/parts/feedback";
import { useDraft, useSaveBlocker, useSection } from "../../shared/parts/form";
import { LeaverList, STEP_LABELS, type StepKind } from "./leaver-timeline";

type Policy = Schemas["DomainLeaverPolicy"];

/** The steps in the server's order, each with its least period and the period that is proposed. */
const STEPS: { step: StepKind; min: number; usual: number }[] = [
  { step: "reply", min: 0, usual: 0 },
  { step: "manager_access", min: 0, usual: 0 },
  { step: "manager_forward", min: 0, usual: 0 },
  { step: "end_shares", min: 0, usual: 0 },
  { step: "reject", min: 0, usual: 90 },
  { step: "cancel_meetings", min: 1, usual: 7 },
  { step: "wipe_devices", min: 1, usual: 7 },
  { step: "remove", min: 1, usual: 180 },
];
const MAX_DAYS = 3650;
const PREVIEW_ROWS = 10;

/** The enclosing dialog saves the policy. */
export function LeaverPolicy({
  domain,
  readOnly,
}: {
  domain: string;
  readOnly?: boolean;
}): ReactElement {
  const query = useQuery({
    queryKey: ["leavers", "policy", domain],
    queryFn: () => api("get", "/domains/{id}/leaver-policy", { at: { id: domain } }),
    gcTime: 0,
  });
  if (!query.data) return <ProblemAlert error={query.error} />;
  return <PolicyFields domain={domain} before={query.data} readOnly={readOnly} />;
}

function PolicyFields({
  domain,
  before,
  readOnly,
}: {
  domain: string;
  before: Policy;
  readOnly?: boolean;
}): ReactElement {
  const queries = useQueryClient();
  const [policy, setPolicy, changed] = useDraft(before);
  const base = useBase(before, { isEdited: changed });
  const save = useMutation({
    mutationFn: () =>
      api("put", "/domains/{id}/leaver-policy", { at: { id: domain }, body: policy, base }),
    onSuccess: (saved) => {
      // The server adds the steps that a removal includes.
      setPolicy(saved);
      return queries.invalidateQueries({ queryKey: ["leavers"] });
    },
  });
  useSection(changed, save.mutateAsync);
  const daysOf = (step: StepKind) => policy.steps.find((one) => one.step === step)?.after_days;
  const setDays = (edited: StepKind, days: number | undefined) => {
    const steps = STEPS.flatMap(({ step }) => {
      const after_days = step === edited ? days : daysOf(step);
      return after_days === undefined ? [] : [{ step, after_days }];
    });
    setPolicy({ ...policy, steps });
  };
  return (
    <Fieldset legend={t("Leaver policy")} disabled={readOnly}>
      <Stack gap="xs">
        <Text size="sm" c="dimmed">
          {t(
            "These steps start a number of days after the directory has disabled or deleted a user. Deleting a user includes cancelling the meetings and wiping the devices.",
          )}
        </Text>
        {STEPS.map(({ step, min, usual }) => (
          <Group key={step} justify="space-between" wrap="nowrap" mih={36}>
            <Checkbox
              label={STEP_LABELS[step]}
              checked={daysOf(step) !== undefined}
              onChange={(e) => setDays(step, e.currentTarget.checked ? usual : undefined)}
            />
            {daysOf(step) !== undefined && (
              <Days step={step} min={min} days={daysOf(step)} set={(days) => setDays(step, days)} />
            )}
          </Group>
        ))}
        {daysOf("reply") !== undefined && (
          <Textarea
            label={t("Text for senders")}
            autosize
            minRows={2}
            value={policy.reply_text ?? ""}
            error={fieldError(save.error, "reply_text")}
            description={t("Leave this empty for the standard text. Placeholders: {list}", {
              list: "{name}, {manager}, {manager_address}",
            })}
            onChange={(e) => setPolicy({ ...policy, reply_text: e.currentTarget.value })}
          />
        )}
        {changed && <Preview domain={domain} policy={policy} />}
      </Stack>
    </Fieldset>
  );
}

/** An empty field blocks saving, because the policy still has the last digit that was deleted. */
function Days(props: {
  step: StepKind;
  min: number;
  days?: number;
  set: (days: number) => void;
}): ReactElement {
  const [isEmpty, setEmpty] = useState(false);
  const step = STEP_LABELS[props.step];
  useSaveBlocker(isEmpty && t("Enter the number of days for “{step}”.", { step }));
  return (
    <NumberInput
      aria-label={t("Days until: {step}", { step })}
      w={96}
      min={props.min}
      max={MAX_DAYS}
      allowDecimal={false}
      allowNegative={false}
      value={isEmpty ? "" : props.days}
      onChange={(value) => {
        setEmpty(value === "");
        if (value !== "") props.set(Number(value));
      }}
    />
  );
}

function Preview({ domain, policy }: { domain: string; policy: Policy }): ReactElement {
  const [steps] = useDebouncedValue(policy.steps, 300);
  const { data, error } = useQuery({
    queryKey: ["leaver-preview", domain, steps],
    gcTime: 0,
    retry: false,
    queryFn: () =>
      api("post", "/domains/{id}/leaver-policy/preview", {
        at: { id: domain },
        body: { steps, reply_text: "" },
      }),
  });
  if (!data) return <ProblemAlert error={error} />;
  return (
    <>
      <Alert color="blue" variant="light" role="status">
        <Text size="sm">
          {t(
            "Present leavers whom this change affects: {total}. Waiting for confirmation afterwards: {unconfirmed}.",
            { total: data.total, unconfirmed: data.unconfirmed },
          )}
        </Text>
      </Alert>
      {data.total > 0 && <LeaverList leavers={data.items.slice(0, PREVIEW_ROWS)} />}
    </>
  );
}
