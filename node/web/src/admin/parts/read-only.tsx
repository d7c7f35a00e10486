import { Alert } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";

import { api, sentence } from "../../shared/api/client";
import { said, t } from "../../shared/language";

/** Says on every page when settings cannot be changed on this node. */
export function ReadOnlyBanner() {
  const writable = useQuery({ queryKey: ["writable"], queryFn: () => api("get", "/cluster/writable"), refetchInterval: 5_000 });
  if (!writable.data || writable.data.settings_writable) return null;
  return (
    <Alert color="orange" variant="filled" autoContrast mb="md" role="alert" title={t("Settings are read-only on this node")} className="wrap">
      {said(sentence(writable.data.reason))} {t("Mail, sign-in and the global address list continue to work.")}
    </Alert>
  );
}
