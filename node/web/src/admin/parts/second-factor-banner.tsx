// Tells an administrator who has signed in with only a password why the admin pages are missing.

import { Alert, Anchor } from "@mantine/core";
import { Link } from "@tanstack/react-router";
import type { ReactElement } from "react";

import { t } from "../../shared/language";
import { useSession } from "../../shared/session";

export function SecondFactorBanner(): ReactElement | null {
  const session = useSession().data;
  if (!session?.admin_needs_second_factor || session.outside_admin_networks) return null;
  return (
    <Alert
      color="yellow"
      variant="light"
      mb="md"
      role="status"
      className="wrap"
      title={t("Administration requires two-factor authentication")}
    >
      {t("Set up an authenticator app, or sign in with a passkey. The admin pages then appear.")}{" "}
      <Anchor component={Link} to="/account" size="sm" underline="always">
        {t("Set up two-factor authentication")}
      </Anchor>
    </Alert>
  );
}
