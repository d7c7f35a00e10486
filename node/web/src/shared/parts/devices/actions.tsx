// The actions on an ActiveSync device that administrators and users share.

import { Button, Group, Text } from "@mantine/core";
import type { ReactElement, ReactNode } from "react";

import { t } from "../../language";
import { ProblemAlert } from "../feedback";
import { RemoveButton } from "../remove";
import { useChange } from "../sharing/home";
import { type Device, deviceName, hasOpenWipe } from "./state";

interface DeviceActionsProps {
  device: Device;
  wipeAccount: () => Promise<unknown>;
  cancelWipe: () => Promise<unknown>;
  /** Is absent if the caller may not remove the device. */
  remove?: () => Promise<unknown>;
  /** Further buttons. */
  children?: ReactNode;
}

export function DeviceActions({ device, wipeAccount, cancelWipe, remove, children }: DeviceActionsProps): ReactElement {
  const cancellation = useChange(cancelWipe);
  const name = deviceName(device);
  return (
    <>
      <Group gap="xs">
        {hasOpenWipe(device) && <Button variant="default" loading={cancellation.isPending} onClick={() => cancellation.mutate()}>{t("Cancel wipe")}</Button>}
        {!device.wipe && device.supports_account_wipe && (
          <RemoveButton label={t("Wipe account")} what={name} title={t("Wipe the account from {device}?", { device: name })} remove={wipeAccount} onRemoved={() => undefined}
            consequence={t("When the device next connects, it deletes the mail, calendars and contacts of this account. Other data on the device and the mailbox on the server are not affected.")} />
        )}
        {children}
        {remove && !hasOpenWipe(device) && (
          <RemoveButton what={name} remove={remove} onRemoved={() => undefined}
            consequence={t("Nothing is deleted from the device. If it connects again, it counts as a new device and synchronises everything again.")} />
        )}
      </Group>
      {!device.wipe && !device.supports_account_wipe && <Text size="sm" c="dimmed">{t("This device does not support an account-only wipe, which requires ActiveSync 16.1.")}</Text>}
      <ProblemAlert error={cancellation.error} />
    </>
  );
}
