import { Anchor, Center, Stack, Text, Title } from "@mantine/core";
import { Link } from "@tanstack/react-router";

import { t } from "../../shared/language";

export function NotFoundPage() {
  return (
    <Center mih="60vh">
      <Stack align="center">
        <Title order={1} size="h2">{t("Page not found")}</Title>
        <Text>{t("The address may be mistyped, or from an older version.")}</Text>
        <Anchor component={Link} to="/">{t("Go to the dashboard")}</Anchor>
      </Stack>
    </Center>
  );
}
