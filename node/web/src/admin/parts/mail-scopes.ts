import { t } from "../../shared/language";

export const MAIL_SCOPES = [
  { value: "inbound", label: t("Inbound: from external senders") },
  { value: "outbound", label: t("Outbound: to external recipients") },
  { value: "internal", label: t("Internal: from and to your users") },
];
