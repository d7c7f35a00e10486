import { Anchor, Paper, Stack, Text } from "@mantine/core";
import { Link } from "@tanstack/react-router";

import { t } from "../../shared/language";
import { Page } from "../../shared/parts/page";
import { useRights, useSession } from "../../shared/session";
import { Dashboard } from "./dashboard/dashboard";

export function StartPage() {
  const rights = useRights();
  return <Page title={t("Dashboard")}>{rights.read ? <Dashboard /> : <Welcome />}</Page>;
}

/** The start page of users who may not read the server's status. */
function Welcome() {
  const session = useSession().data;
  return (
    <Paper withBorder p="lg">
      <Stack gap="xs">
        <Text>{t("You are signed in as {name}.", { name: session?.display_name || session?.name || "" })}</Text>
        <Text>{t("Your email address is {address}. The server name for your mail client is {host}.", { address: session?.mail || "—", host: session?.client_host ?? "" })}</Text>
        <Anchor href="/mail">{t("Mail, calendar and contacts")}</Anchor>
        <Anchor component={Link} to="/account">{t("Your account")}</Anchor>
        <Anchor component={Link} to="/sorting">{t("Mail rules and out of office")}</Anchor>
      </Stack>
    </Paper>
  );
}
