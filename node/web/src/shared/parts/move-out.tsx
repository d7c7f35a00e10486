import { Button, Group, Stack, Text, Title } from "@mantine/core";

import { t } from "../language";

/** Links, so that the browser writes the file while it comes: it may be larger than its memory. `of`: the path of a mailbox or a domain. */
export function MoveOut({ of, title, text }: { of: string; title: string; text: string }) {
  const link = (format: string) => `/api/v1${of}/export?format=${format}`;
  return (
    <Stack gap="xs">
      <Title order={2} size="h4">{title}</Title>
      <Text size="sm">{text} {t("Choose mbox for a mail client, or Maildir for a mail server.")}</Text>
      <Group>
        <Button component="a" href={link("mbox")} variant="default">{t("Export as mbox")}</Button>
        <Button component="a" href={link("maildir")} variant="default">{t("Export as Maildir")}</Button>
      </Group>
    </Stack>
  );
}
