// The building blocks of the dashboard.

import { Anchor, Group, Paper, Stack, ThemeIcon, Title } from "@mantine/core";
import { Link } from "@tanstack/react-router";
import type { ReactNode } from "react";

import { t } from "../../../shared/language";

export type Severity = "ok" | "open" | "warning" | "critical" | "unknown";

/** Each severity has its own symbol, so that colour is not the only cue. */
const SEVERITIES: Record<Severity, { color: string; label: string; path: string }> = {
  ok: { color: "green.8", label: t("OK"), path: "M6 12.5l4 4 8-9" },
  open: { color: "blue.8", label: t("To do"), path: "M6 12h12M13 7l5 5-5 5" },
  warning: { color: "orange.8", label: t("Warning"), path: "M12 6v7M12 18v.01" },
  critical: { color: "red.9", label: t("Critical"), path: "M7 7l10 10M17 7L7 17" },
  unknown: { color: "gray.7", label: t("Not checked"), path: "M9 9a3 3 0 1 1 4.5 2.6C12.5 12.2 12 12.8 12 14M12 18v.01" },
};

export function SeverityIcon({ severity, size = 22 }: { severity: Severity; size?: number }) {
  const { color, label, path } = SEVERITIES[severity];
  return (
    <ThemeIcon color={color} size={size} radius="xl" role="img" aria-label={label}>
      <svg viewBox="0 0 24 24" width="75%" fill="none" stroke="currentColor" strokeWidth={2.5} strokeLinecap="round" strokeLinejoin="round" aria-hidden><path d={path} /></svg>
    </ThemeIcon>
  );
}

/** A titled section, with an optional link to the page that has the details. */
export function Panel({ title, link, children }: { title: string; link?: { to: string; label: string }; children: ReactNode }) {
  return (
    <Paper withBorder p="md" component="section" aria-label={title} miw={0}>
      <Stack gap="sm">
        <Group justify="space-between" gap="xs">
          <Title order={2} size="h4">{title}</Title>
          {link && <Anchor component={Link} to={link.to} size="sm">{link.label}</Anchor>}
        </Group>
        {children}
      </Stack>
    </Paper>
  );
}
