import { Alert } from "@mantine/core";

import type { Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";

/** Shows where a user's own rules forward mail externally, and whether offboarding stops that. */
export function RuleForwards({ policy }: { policy: Schemas["LeaverMailView"] }) {
  const addresses = policy.rule_forwards?.join(", ");
  if (!addresses) return null;
  return (
    <Alert color="yellow" variant="light" title={t("This user’s mail rules forward mail to {addresses}", { addresses })}>
      {policy.outside
        ? t("The domain allows this forwarding to continue while the account is disabled or expired.")
        : t("This forwarding is suspended while the account is disabled or expired.")}
    </Alert>
  );
}
