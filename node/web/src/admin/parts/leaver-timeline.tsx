// What the leaver policy has done, and will do, for a user.

import { Checkbox, Stack, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { when } from "../../shared/format";
import { t } from "../../shared/language";
import { ProblemAlert } from "../../shared/parts/feedback";
import { useDraft, useSection } from "../../shared/parts/form";
import { Listing } from "../../shared/parts/listing";

export type Leaver = Schemas["LeaverView"];
export type StepKind = Schemas["LeaverStepKind"];

export const STEP_LABELS: Record<StepKind, string> = {
  reply: t("Answer senders automatically"),
  manager_access: t("Let the manager read the mailbox"),
  manager_forward: t("Copy new mail to the manager, including private messages"),
  end_shares: t("Suspend shares and published calendars"),
  reject: t("Refuse new mail"),
  cancel_meetings: t("Cancel organised meetings"),
  wipe_devices: t("Wipe the account from devices"),
  remove: t("Delete the user and retain the mailbox"),
};

export const STATUS_LABELS: Record<Leaver["status"], string> = {
  not_left: t("Has not left. These steps would follow."),
  not_applicable: t("The steps do not apply to this account"),
  exempt: t("Exempt|leaver"),
  mass_change: t("Unconfirmed mass change"),
  unconfirmed: t("Unconfirmed steps"),
  running: t("Has left"),
  disconnected: t("Directory not connected"),
  removed: t("Mailbox retained"),
};

const STATE_LABELS: Record<Schemas["LeaverStepState"], string> = {
  done: t("Done|leaver"),
  planned: t("Planned|leaver"),
  unconfirmed: t("Waits for confirmation"),
  on_hold: t("Prevented by a legal hold"),
  no_manager: t("No eligible manager"),
  overridden: t("The user’s own setting applies"),
  transfer: t("Waits for a mailbox transfer"),
  still_provisioned: t("Waits for the deletion at the identity provider"),
};

export function Timeline({ leaver }: { leaver: Leaver }): ReactElement {
  return (
    <Stack gap="xs">
      <Text size="sm">
        {t("Leaver policy: {status}", { status: STATUS_LABELS[leaver.status] })}
      </Text>
      {leaver.manager && (
        <Text size="sm">{t("Manager who stands in: {address}", { address: leaver.manager })}</Text>
      )}
      {leaver.steps.length > 0 && (
        <Listing
          label={t("Leaver policy")}
          rows={leaver.steps}
          rowKey={(one) => one.step}
          dense
          columns={[
            { title: t("Step|leaver"), cell: (one) => STEP_LABELS[one.step] },
            {
              title: t("When|leaver"),
              cell: (one) =>
                one.at == null ? t("Day {n}|leaver", { n: one.after_days }) : when(one.at),
            },
            { title: t("Status"), cell: (one) => STATE_LABELS[one.state] },
          ]}
        />
      )}
    </Stack>
  );
}

/** The timeline of a user, with the exemption. The enclosing dialog saves it. */
export function UserTimeline({
  user,
  readOnly,
}: {
  user: string;
  readOnly?: boolean;
}): ReactElement | null {
  const query = useQuery({
    queryKey: ["leavers", "user", user],
    queryFn: () => api("get", "/users/{id}/departure", { at: { id: user } }),
    gcTime: 0,
  });
  if (!query.data) return <ProblemAlert error={query.error} />;
  if (query.data.status === "not_applicable") return null;
  const hasNothingToShow = query.data.status === "not_left" && query.data.steps.length === 0;
  return (
    <>
      {!hasNothingToShow && <Timeline leaver={query.data} />}
      <Exemption leaver={query.data} readOnly={readOnly} />
    </>
  );
}

function Exemption({ leaver, readOnly }: { leaver: Leaver; readOnly?: boolean }): ReactElement {
  const queries = useQueryClient();
  const [exempt, setExempt, changed] = useDraft(leaver.status === "exempt");
  const save = useMutation({
    mutationFn: () =>
      api("put", "/users/{id}/leaver-exemption", { at: { id: leaver.id }, body: { exempt } }),
    onSuccess: () => queries.invalidateQueries({ queryKey: ["leavers"] }),
  });
  useSection(changed, save.mutateAsync);
  return (
    <Checkbox
      label={t("Exempt from the leaver policy")}
      checked={exempt}
      disabled={readOnly}
      onChange={(e) => setExempt(e.currentTarget.checked)}
      description={t("For an absence such as parental leave. Steps that have started are undone.")}
    />
  );
}

/** Leavers, each with the next step. */
export function LeaverList({
  leavers,
  onOpen,
}: {
  leavers: Leaver[];
  onOpen?: (leaver: Leaver) => void;
}): ReactElement {
  const next = ({ steps }: Leaver) => {
    const step = steps.find((one) => one.state === "planned" || one.state === "unconfirmed");
    return step?.at == null ? "—" : `${STEP_LABELS[step.step]}, ${when(step.at)}`;
  };
  return (
    <Listing
      label={t("Leavers")}
      rows={leavers}
      rowKey={(one) => one.id}
      onOpen={onOpen}
      dense
      columns={[
        { title: t("Mailbox"), cell: (one) => one.mail },
        { title: t("Left|leaver"), cell: (one) => (one.since == null ? "—" : when(one.since)) },
        { title: t("Status"), cell: (one) => STATUS_LABELS[one.status] },
        { title: t("Next step|leaver"), cell: next },
      ]}
    />
  );
}
