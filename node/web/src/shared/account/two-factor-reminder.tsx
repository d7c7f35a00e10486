import { Alert } from "@mantine/core";
import { type ReactNode, useState } from "react";

import { when } from "../format";
import { t } from "../language";
import { useSession } from "../session";

/** Tells a user during the grace period that two-factor authentication will be required. */
export default function TwoFactorReminder(): ReactNode {
  const due = useSession().data?.two_factor_due;
  const [isClosed, setClosed] = useState(false);
  if (!due || isClosed) return null;
  return (
    <Alert role="status" color="yellow" variant="default" title={t("Set up two-factor authentication")} withCloseButton closeButtonLabel={t("Close")} onClose={() => setClosed(true)}
      pos="fixed" left={16} bottom={16} maw="min(24rem, calc(100vw - 32px))" style={{ zIndex: 150 }} styles={{ closeButton: { minWidth: 24 } }}>
      {t("From {time}, your account requires an authenticator app or a passkey, and your mail clients need app passwords. You can set them up under Your account.", { time: when(due) })}
    </Alert>
  );
}
