import { Badge } from "@mantine/core";

import type { Schemas } from "../../../shared/api/client";
import { said, t } from "../../../shared/language";

type User = Schemas["UserView"];

function hasExpired(user: User): boolean {
  return user.expires != null && user.expires <= Date.now();
}

export function stateLabel(user: User): string {
  if (user.purpose !== "person") return user.purpose === "shared" ? t("shared mailbox") : t("public folders");
  if (user.enabled && hasExpired(user)) return t("expired");
  if (user.enabled && user.directory_state === "missing") return t("missing from the directory");
  if (user.enabled && user.locked_until) return t("locked out");
  if (user.enabled) return user.sending_locked ? t("sending locked") : t("enabled");
  return user.successor ? t("being deleted") : t("disabled");
}

export function StateBadge({ user }: { user: User }) {
  if (user.purpose !== "person") return <Badge color="blue" variant="light">{stateLabel(user)}</Badge>;
  if (user.enabled && (hasExpired(user) || user.directory_state === "missing" || user.locked_until || user.sending_locked)) return <Badge color="orange" variant="light">{stateLabel(user)}</Badge>;
  return <Badge color={user.enabled ? "green" : "gray"} variant="light" title={user.enabled ? undefined : said(user.disabled_because)}>{stateLabel(user)}</Badge>;
}
