import { Alert, Anchor, Text } from "@mantine/core";
import { Link } from "@tanstack/react-router";

import type { Schemas } from "../../shared/api/client";
import { when } from "../../shared/format";

/** Addresses that nobody has, with what is known of them. */
export function DeadTargets({ targets }: { targets: Schemas["DeadTarget"][] }) {
  if (targets.length === 0) return null;
  return (
    <Alert color="yellow" variant="light" role="note">
      {targets.map(({ address, why, removed }) => (
        <Text key={address} size="sm" className="wrap">
          {address}: {why}.{removed && <> Deleted {when(removed)}; see <Anchor component={Link} to="/kept" inherit underline="always">Retained mailboxes</Anchor>.</>}
        </Text>
      ))}
    </Alert>
  );
}
