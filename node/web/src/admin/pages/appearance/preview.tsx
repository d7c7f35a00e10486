import { Box, Group, Paper, Stack, Text, Title } from "@mantine/core";

import type { Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";

type Look = Partial<Schemas["AppearanceForm"]>;

/** The main colour of those who set none. */
export const USUAL = "#2c669a";

/** A sketch of the sign-on page, with what is typed and not yet saved. */
export function Preview({ look, general }: { look: Look; general: Look }) {
  const [name, notice, logo] = [look.name || general.name || "Posthouse", look.notice || general.notice, look.logo ?? general.logo];
  const colour = [look.colour, general.colour].find((one) => /^#[0-9a-f]{6}$/i.test(one ?? "")) ?? USUAL;
  const links = look.links ?? general.links ?? [];
  return (
    <Stack gap="xs" className="preview" component="section" aria-label={t("Preview")}>
      <Title order={2} size="h4">{t("Preview")}</Title>
      <Paper withBorder p="xl" shadow="sm" maw={380}>
        <Stack>
          <Group gap="xs" wrap="nowrap">
            <Box component="img" src={logo ?? "/icon.svg"} alt={logo ? t("Logo") : ""} h={logo ? 40 : 28} maw={160} style={{ objectFit: "contain" }} />
            <Text fw={700} size="lg" className="wrap" dir="auto">{name}</Text>
          </Group>
          {notice && <Text size="sm" className="pre" dir="auto">{notice}</Text>}
          {[t("Username"), t("Password")].map((label) => <Paper key={label} withBorder px="sm" py={7}><Text size="sm" c="dimmed">{label}</Text></Paper>)}
          <Paper bg={colour} py={8}><Text size="sm" fw={600} c="white" ta="center">{t("Sign in")}</Text></Paper>
          <Group gap="md" justify="center">{links.map((link, at) => <Text key={at} size="sm" td="underline" dir="auto">{link.label}</Text>)}</Group>
        </Stack>
      </Paper>
    </Stack>
  );
}
