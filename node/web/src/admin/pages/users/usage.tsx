import { Progress, Stack, Text } from "@mantine/core";

import type { Schemas } from "../../../shared/api/client";
import { bytes } from "../../../shared/format";
import { t } from "../../../shared/language";

function colourOf(percent: number): string | undefined {
  if (percent >= 100) return "red";
  return percent >= 90 ? "orange" : undefined;
}

/** Shows the user's quota, and how much of it is used if that is known. */
export function QuotaUsage({ user }: { user: Schemas["UserView"] }) {
  const { used_bytes: used, effective_quota_bytes: quota } = user;
  if (!quota) return t("unlimited");
  if (used == null) return bytes(quota);
  const percent = Math.floor((used / quota) * 100);
  return (
    <Stack gap={2} miw={110}>
      <Text size="sm" className="number">{t("{percent}% of {quota}", { percent, quota: bytes(quota) })}</Text>
      <Progress value={Math.min(100, percent)} color={colourOf(percent)} size="sm" aria-label={t("Quota usage of {name}", { name: user.display_name || user.name })} />
    </Stack>
  );
}
