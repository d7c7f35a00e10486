// Shows the plan for a file or an earlier state, asks for missing secrets, and applies the plan.

import { Alert, Checkbox, Fieldset, PasswordInput, Stack, Text } from "@mantine/core";
import { type ReactElement, type ReactNode, useState } from "react";

import { t } from "../../../shared/language";
import { useKeepOpen } from "../../../shared/parts/dialog";
import { Editor } from "../../../shared/parts/editor";
import { Loaded } from "../../../shared/parts/feedback";
import { useSaveBlocker, useUnsavedWarning } from "../../../shared/parts/form";
import { useRights } from "../../../shared/session";
import { countSteps, Errors, Paged, Steps, Unmanaged } from "./differences";
import { useReturnFocus } from "./focus";
import { RunProgress, RunReport } from "./report";
import type { Plan, Secrets, Target } from "./requests";
import { usePlan } from "./use-plan";

function PlanView({ plan }: { plan: Plan }): ReactElement {
  if (plan.errors.length > 0) {
    return (
      <>
        <Alert color="red" variant="light" title={t("This cannot be applied")} />
        <Errors errors={plan.errors} />
      </>
    );
  }
  return (
    <>
      <Text role="status" fw={600}>
        {plan.changed ? countSteps(plan.steps) : t("There is nothing to change.")}
      </Text>
      {plan.warnings?.length ? (
        <Alert color="yellow" variant="light">
          <Errors title={t("Warnings")} errors={plan.warnings} />
        </Alert>
      ) : null}
      <Steps steps={plan.steps} />
      <Unmanaged objects={plan.unmanaged} />
    </>
  );
}

interface SecretFieldsProps {
  missing: string[];
  secrets: Secrets;
  onChange: (secrets: Secrets) => void;
}

/** A secret that was entered keeps its field, so that it can be corrected after a refusal. */
function SecretFields({ missing, secrets, onChange }: SecretFieldsProps): ReactNode {
  const references = [...new Set([...missing, ...Object.keys(secrets)])];
  references.sort();
  const name = missing.find((reference) => !secrets[reference]);
  useSaveBlocker(name !== undefined && t("Enter the secret {name}.", { name }));
  if (references.length === 0) return null;
  return (
    <Fieldset legend={t("Secrets that the plan needs")} miw={0}>
      <Stack gap="xs" className="wrap">
        <Text size="sm">
          {t("The console sends them to the server, and forgets them when this dialog closes.")}
        </Text>
        <Paged rows={references}>
          {(shown) =>
            shown.map((reference) => (
              <PasswordInput
                key={reference}
                label={reference}
                autoComplete="one-time-code"
                value={secrets[reference] ?? ""}
                onChange={(event) =>
                  onChange({ ...secrets, [reference]: event.currentTarget.value })
                }
              />
            ))
          }
        </Paged>
      </Stack>
    </Fieldset>
  );
}

export function PlanDialog({ target, close }: { target: Target; close: () => void }): ReactElement {
  const mayChange = useRights().full;
  const { input, plan, revise, apply, stop, progress, run } = usePlan(target);
  const [secrets, setSecrets] = useState(input.secrets);
  const isRunning = progress !== undefined;
  useKeepOpen(isRunning);
  useUnsavedWarning(isRunning);
  useReturnFocus();

  const { name } = target;
  const isFile = "text" in target;
  const isComplete = run?.end === "complete";
  const valid = plan.data?.errors.length === 0 ? plan.data : undefined;
  const missing = valid?.missing_secrets ?? [];
  // A secret can add steps or errors, so it is part of the plan before that is applied.
  const needsRevision = missing.length > 0 || secrets !== input.secrets;
  // Applying a file without changes still ends the finding about a refused initial configuration.
  const canApply = valid !== undefined && (valid.changed || (isFile && !run));
  const canSubmit = mayChange && !isComplete && (needsRevision || plan.isPending || canApply);
  const submit = (): void => {
    if (needsRevision) revise({ secrets });
    else if (valid && !isRunning) apply(valid);
  };
  return (
    <Editor
      opened
      wide
      keep
      title={isFile ? t("Plan for {name}", { name }) : t("Earlier state of {name}", { name })}
      onClose={isRunning ? stop : close}
      onSave={canSubmit ? submit : undefined}
      save={needsRevision ? t("Update the plan") : t("Apply the plan")}
      busy={isRunning || plan.isPending}
    >
      {progress && <RunProgress {...progress} />}
      {run && <RunReport run={run} later={plan.data} />}
      {!isRunning && !isComplete && (
        <>
          {isFile ? (
            <Checkbox
              label={t("Remove what the file does not mention (prune)")}
              description={t(
                "Other objects are removed, and other fields return to their defaults. Mailboxes are never deleted.",
              )}
              checked={input.prune}
              onChange={(event) => revise({ prune: event.currentTarget.checked, secrets })}
            />
          ) : (
            <Text size="sm">
              {t(
                "This also undoes all later changes of the object. An object that has a mailbox is never removed.",
              )}
            </Text>
          )}
          {mayChange && <SecretFields missing={missing} secrets={secrets} onChange={setSecrets} />}
          <Loaded query={plan}>{(found) => <PlanView plan={found} />}</Loaded>
        </>
      )}
    </Editor>
  );
}
