import { Alert, Text } from "@mantine/core";

import type { Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";

/** Shows where a user's own rules forward mail externally, and whether offboarding stops that. */
export function RuleForwards({ policy }: { policy: Schemas["LeaverMailView"] }) {
  const addresses = policy.rule_forwards?.join(", ");
  const suspension = t("While the account is disabled or expired, its rules and out-of-office reply send nothing to external addresses. To allow that, turn on “Allow forwarding to external addresses” for the domain.");
  if (policy.rules_unchecked) {
    return <Alert color="yellow" variant="light" title={t("The mailbox is unreachable, so its mail rules were not checked for forwards")}>{policy.outside ? null : suspension}</Alert>;
  }
  if (!addresses) return policy.outside ? null : <Text size="sm" c="dimmed">{suspension}</Text>;
  return (
    <Alert color="yellow" variant="light" title={t("This user’s mail rules forward mail to {addresses}", { addresses })}>
      {policy.outside
        ? t("The domain allows this forwarding to continue while the account is disabled or expired.")
        : suspension}
    </Alert>
  );
}
