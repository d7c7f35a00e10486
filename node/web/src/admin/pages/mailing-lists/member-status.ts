import type { Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";

export const STATUS: Record<Schemas["MemberStatus"], string> = {
  subscribed: t("Subscribed|list"), pending: t("Awaits approval|list"), suspended: t("Suspended after bounces"), unsubscribed: t("Unsubscribed|list"),
};
