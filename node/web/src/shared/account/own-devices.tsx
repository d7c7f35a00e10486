import { Paper, Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api } from "../api/client";
import { t } from "../language";
import { DeviceActions } from "../parts/devices/actions";
import { DeviceList, REFRESH_INTERVAL_MS } from "../parts/devices/list";
import type { Device } from "../parts/devices/state";
import { Loaded } from "../parts/feedback";

export const OWN_DEVICES = { queryKey: ["own-devices"], queryFn: () => api("get", "/session/devices") };

/** Lists the user's ActiveSync devices. It is hidden while the user has none and cannot add one. */
export function OwnDevices(): ReactElement | null {
  const query = useQuery({ ...OWN_DEVICES, refetchInterval: REFRESH_INTERVAL_MS });
  const { data } = query;
  if (data?.items.length === 0 && !(data.enabled && data.service_enabled)) return null;
  return (
    <Paper withBorder p="md" component="section" aria-label={t("Your mobile devices")}>
      <Stack gap="xs">
        <Title order={2} size="h4">{t("Your mobile devices")}</Title>
        <Loaded query={query}>
          {({ items }) => items.length === 0 ? <Text size="sm" c="dimmed">{t("No device has connected with Exchange ActiveSync.")}</Text> : (
            <>
              <Text size="sm">{t("If you lose a device, open it here and wipe your account from it. Then change the password that it uses.")}</Text>
              <DeviceList devices={items} actions={(device) => <OwnActions device={device} />} />
            </>
          )}
        </Loaded>
      </Stack>
    </Paper>
  );
}

function OwnActions({ device }: { device: Device }): ReactElement {
  const at = { id: device.id };
  if (device.wipe && device.wipe.requester !== "owner") return <Text size="sm">{t("Only an administrator can cancel this wipe or remove the device.")}</Text>;
  return (
    <DeviceActions device={device} wipeAccount={() => api("post", "/session/devices/{id}/wipe", { at })} cancelWipe={() => api("delete", "/session/devices/{id}/wipe", { at })}
      remove={device.access === "allowed" ? () => api("delete", "/session/devices/{id}", { at }) : undefined} />
  );
}
