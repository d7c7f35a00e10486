import { Checkbox } from "@mantine/core";
import type { ReactElement } from "react";

import { t } from "../../../shared/language";

interface Props {
  isAllowed: boolean;
  onChange: (isAllowed: boolean) => void;
}

/** The permission for one source server to use TLS 1.0 and older cipher suites. */
export function OlderCiphers({ isAllowed, onChange }: Props): ReactElement {
  return (
    <Checkbox
      label={t("Allow older ciphers")}
      description={t(
        "Required for Windows Server 2012 R2 and older, on which Exchange 2010 and 2013 run. Permits TLS 1.0 and weaker cipher suites for this source only. The certificate is still verified.",
      )}
      checked={isAllowed}
      onChange={(event) => onChange(event.currentTarget.checked)}
    />
  );
}
