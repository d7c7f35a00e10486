import { Anchor, Button, Group, Paper, Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api } from "../api/client";
import { t } from "../language";
import { Facts } from "../parts/facts";
import { Devices } from "./devices";
import { OWN_DEVICES } from "./own-devices";

/** Offers the profiles for Apple devices and Outlook, and shows what to enter in other clients. `address` is the user's email address. */
export function ClientSetup({ address }: { address: string }): ReactElement | null {
  const setup = useQuery({ queryKey: ["client-setup"], queryFn: () => api("get", "/session/client-setup") });
  const devices = useQuery(OWN_DEVICES);
  // The labels of the buttons depend on both responses. After an error, the profiles without ActiveSync are offered.
  if (setup.isPending || devices.isPending) return null;
  const activeSyncUrl = devices.data?.enabled ? setup.data?.activesync_url : undefined;
  return (
    <Paper withBorder p="md" component="section" aria-label={t("Set up phones and mail clients")}>
      <Stack gap="sm">
        <Title order={2} size="h4">{t("Set up phones and mail clients")}</Title>
        <Group>
          <Devices hasActiveSync={Boolean(activeSyncUrl)} hasEws={Boolean(setup.data?.ews_url)} />
          <Button component="a" href="/api/v1/session/outlook-profile" variant="default">{t("Download Outlook profile")}</Button>
        </Group>
        <Text size="sm">{t("The profiles contain no password. To import the Outlook profile into classic Outlook, run outlook.exe /importprf with the path of the file.")}</Text>
        {activeSyncUrl && (
          <>
            <Text size="sm">{t("On other phones, add an Exchange account with your email address. If the phone asks for more details, enter these and leave the domain empty.")}</Text>
            <Facts facts={[[t("ActiveSync server"), new URL(activeSyncUrl).host], [t("User name"), address]]} />
          </>
        )}
        {setup.data?.uses_internal_ca && (
          <Text size="sm">
            {t("If a device does not trust this server, install the CA certificate on it:")}{" "}
            <Anchor href="/api/v1/tls/ca/der" underline="always" inherit>posthouse-ca.cer (DER)</Anchor>{", "}
            <Anchor href="/api/v1/tls/ca" underline="always" inherit>posthouse-ca.pem (PEM)</Anchor>
          </Text>
        )}
        {setup.data?.free_busy_url && <Facts facts={[[t("Internet free/busy URL for Outlook"), setup.data.free_busy_url]]} />}
      </Stack>
    </Paper>
  );
}
