import { Box, Group, Stack, Text, Title } from "@mantine/core";
import { useDocumentTitle } from "@mantine/hooks";
import type { ReactNode } from "react";

import { productName } from "../appearance";

/** A page: its title in the window and on top, what it is for, and its main actions. */
export function Page(props: { title: string; about?: ReactNode; actions?: ReactNode; children: ReactNode }) {
  useDocumentTitle(`${props.title} – ${productName()}`);
  return (
    <Stack gap="lg">
      <Group justify="space-between" align="flex-start">
        <Box flex="1 1 20rem">
          <Title order={1} size="h2">{props.title}</Title>
          {props.about && <Text c="dimmed" maw={640}>{props.about}</Text>}
        </Box>
        {props.actions && <Group>{props.actions}</Group>}
      </Group>
      {props.children}
    </Stack>
  );
}
