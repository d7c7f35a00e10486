import { Alert, Anchor, Text } from "@mantine/core";
import { Link } from "@tanstack/react-router";

import type { Schemas } from "../../shared/api/client";
import { when } from "../../shared/format";
import { said, t } from "../../shared/language";

/** Addresses that nobody has, with what is known of them. */
export function DeadTargets({ targets }: { targets: Schemas["UnresolvedTarget"][] }) {
  if (targets.length === 0) return null;
  return (
    <Alert color="yellow" variant="light" role="note">
      {targets.map(({ address, why, removed }) => (
        <Text key={address} size="sm" className="wrap">
          {address}: {said(why)}.{removed && <> {t("Deleted {time}; see", { time: when(removed) })} <Anchor component={Link} to="/kept" inherit underline="always">{t("Retained mailboxes")}</Anchor>.</>}
        </Text>
      ))}
    </Alert>
  );
}
