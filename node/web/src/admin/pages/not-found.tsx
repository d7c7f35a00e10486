import { Anchor, Center, Stack, Text, Title } from "@mantine/core";
import { Link } from "@tanstack/react-router";

export function NotFoundPage() {
  return (
    <Center mih="60vh">
      <Stack align="center">
        <Title order={1} size="h2">Page not found</Title>
        <Text>The address may be mistyped, or from an older version.</Text>
        <Anchor component={Link} to="/">Go to the dashboard</Anchor>
      </Stack>
    </Center>
  );
}
