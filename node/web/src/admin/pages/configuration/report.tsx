// Says how far an application has come, and what it did.

import { Progress, Stack, Text } from "@mantine/core";
import type { ReactElement } from "react";

import { t } from "../../../shared/language";
import { ProblemAlert } from "../../../shared/parts/feedback";
import { countSteps, Errors, Steps } from "./differences";
import { Notice } from "./focus";
import { type Plan, type Run, stepsInEffect } from "./requests";

export function RunProgress(props: {
  done: number;
  total: number;
  isStopping: boolean;
}): ReactElement {
  const { done, total, isStopping } = props;
  const title = t("Applying the plan…");
  return (
    <Notice role="status" title={isStopping ? t("Stopping after the current part…") : title}>
      <Stack gap="xs">
        <Progress value={(100 * done) / Math.max(total, 1)} aria-label={title} />
        {t("Changes made: {done} of {total}.", { done, total })}
      </Stack>
    </Notice>
  );
}

const TITLES: Record<Run["end"], string> = {
  complete: t("The plan was applied"),
  stopped: t("The plan was not applied completely"),
  stale: t("The configuration has changed since this plan was made"),
  lost: t("The server did not confirm the result"),
};

function describeChanges({ planned, applied, end }: Run, later?: Plan): string {
  const counts = { done: applied.length, total: planned.length };
  if (end !== "lost") {
    if (applied.length === 0) return t("Nothing was changed.");
    return `${t("Changes made: {done} of {total}.", counts)} ${countSteps(applied)}`;
  }
  // A plan with errors lacks steps, so it does not show what was done.
  if (!later || later.errors.length > 0) {
    return t("Changes confirmed: {done} of {total}. More may have been made.", counts);
  }
  const inEffect = stepsInEffect(planned, later);
  const text = t("Changes in effect according to a new comparison: {done} of {total}.", {
    ...counts,
    done: inEffect.length,
  });
  return `${text} ${countSteps(inEffect)}`;
}

/** `later` is the plan that was made after an incomplete run. */
export function RunReport({ run, later }: { run: Run; later?: Plan }): ReactElement {
  const isComplete = run.end === "complete";
  return (
    <>
      <Notice
        color={isComplete ? "green" : "yellow"}
        role={isComplete ? "status" : "alert"}
        title={TITLES[run.end]}
      >
        <Text size="sm">{describeChanges(run, later)}</Text>
        {!isComplete && later?.changed && (
          <Text size="sm">{t("Review the new plan below before you apply it.")}</Text>
        )}
      </Notice>
      {run.end === "stopped" && <ProblemAlert error={run.problem} />}
      <Errors errors={run.errors ?? []} />
      {isComplete && <Steps steps={run.applied} />}
    </>
  );
}
