import { Alert, Anchor, Stack, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { api } from "../shared/api/client";
import { when } from "../shared/format";
import { t } from "../shared/language";
import { useSession } from "../shared/session";
import { linkTo } from "./shell/address";

/** Webmail can stay open for weeks. */
const CHECK_INTERVAL = 60 * 60 * 1000;

/** Warns before the user's password expires. */
export default function PasswordReminder(): ReactNode {
  const session = useSession().data;
  // The password form invalidates every query whose key begins with "own-password".
  const { data, dataUpdatedAt } = useQuery({
    queryKey: ["own-password", "expiry"],
    queryFn: () => api("get", "/session/password/expiry"),
    refetchInterval: CHECK_INTERVAL,
  });
  const [closedOn, setClosedOn] = useState("");
  const today = new Date(dataUpdatedAt).toDateString();
  if (!data?.is_near || closedOn === today) return null;
  const expires = data.expires ?? 0;
  const close = (): void => setClosedOn(today);
  return (
    <Alert
      role="status"
      color="yellow"
      variant="default"
      title={
        expires > dataUpdatedAt ? t("Your password expires soon") : t("Your password has expired")
      }
      withCloseButton
      closeButtonLabel={t("Close")}
      onClose={close}
      pos="fixed"
      left={16}
      bottom={16}
      maw="min(24rem, calc(100vw - 32px))"
      style={{ zIndex: 151 }}
      styles={{ closeButton: { minWidth: 24 } }}
    >
      <Stack gap="xs">
        {expires > dataUpdatedAt && (
          <Text size="sm">{t("Expires {time}.", { time: when(expires) })}</Text>
        )}
        {session?.can_change_password ? (
          <Anchor size="sm" {...linkTo("/settings/account", close)}>
            {t("Change your password")}
          </Anchor>
        ) : (
          <Text size="sm">
            {t(
              "Your password is managed by the company’s directory. Change it on a domain computer, or ask your administrator.",
            )}
          </Text>
        )}
      </Stack>
    </Alert>
  );
}
