import { Alert, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";

type Target = Schemas["RuleTarget"];

function describe({ address, journaling, rule }: Target): string {
  if (journaling)
    return t(
      "{address} is the journal address. Without this account, the reports stay in the queue.",
      { address },
    );
  return rule
    ? t(
        "The mail flow rule “{rule}” sends mail to {address}. Without this account, the postmaster receives that mail.",
        { rule, address },
      )
    : t(
        "A mail flow rule sends mail to {address}. Without this account, the postmaster receives that mail.",
        { address },
      );
}

/** Warns if mail flow rules or journaling send mail to one of the accounts that are about to be deleted. */
export function RuleTargetWarning({ accounts }: { accounts: string[] }): ReactElement | null {
  const targets = useQuery({
    queryKey: ["rule-targets"],
    queryFn: (): Promise<Target[]> => api("get", "/mail-rules/targets"),
    gcTime: 0,
  });
  const affected = (targets.data ?? []).filter((target: Target): boolean =>
    accounts.includes(target.account),
  );
  if (affected.length === 0) return null;
  return (
    <Alert color="yellow" my="xs">
      {[...new Set(affected.map(describe))].map((text: string): ReactElement => (
        <Text key={text} size="sm">
          {text}
        </Text>
      ))}
    </Alert>
  );
}
