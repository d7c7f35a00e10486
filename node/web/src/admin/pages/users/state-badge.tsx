import { Badge } from "@mantine/core";

import type { Schemas } from "../../../shared/api/client";
import { said, t } from "../../../shared/language";

export function StateBadge({ user }: { user: Schemas["UserView"] }) {
  if (user.purpose !== "person") return <Badge color="blue" variant="light">{user.purpose === "shared" ? t("shared mailbox") : t("public folders")}</Badge>;
  if (user.enabled && (user.locked_until || user.sending_locked)) return <Badge color="orange" variant="light">{user.locked_until ? t("locked out") : t("sending locked")}</Badge>;
  return user.enabled ? (
    <Badge color="green" variant="light">{t("enabled")}</Badge>
  ) : (
    <Badge color="gray" variant="light" title={said(user.disabled_because)}>{user.successor ? t("being deleted") : t("disabled")}</Badge>
  );
}
