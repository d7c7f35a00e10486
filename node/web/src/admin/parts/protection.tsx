import { Select } from "@mantine/core";

import type { Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";

export type JoinProtection = Schemas["SourceTlsMode"] | "auto";

/** The ways to protect a directory connection. Only Active Directory offers Kerberos sealing. */
export function protections(
  isActiveDirectory: boolean,
): { value: Schemas["SourceTlsMode"]; label: string }[] {
  return [
    { value: "ldaps", label: t("LDAPS (port 636)") },
    { value: "start_tls", label: t("StartTLS (port 389)") },
    ...(isActiveDirectory
      ? [{ value: "kerberos" as const, label: t("Kerberos sealing (port 389)") }]
      : []),
  ];
}

export function JoinProtectionSelect({
  value,
  set,
}: {
  value: JoinProtection;
  set: (value: JoinProtection) => void;
}) {
  return (
    <Select
      label={t("Connection security")}
      description={t("Kerberos sealing encrypts the connection without a certificate.")}
      allowDeselect={false}
      value={value}
      data={[{ value: "auto", label: t("Choose automatically") }, ...protections(true)]}
      onChange={(chosen) => set((chosen ?? "auto") as JoinProtection)}
    />
  );
}
