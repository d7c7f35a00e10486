// The table of ActiveSync devices and the dialog with the details of one, which administrators and users share.

import { type ReactElement, type ReactNode, useState } from "react";

import { when } from "../../format";
import { t } from "../../language";
import { Editor } from "../editor";
import { type Fact, Facts } from "../facts";
import { type Column, Listing } from "../listing";
import { type Device, DeviceBadges, deviceName, LoopNotice, POLICY_STATES, WipeNotice } from "./state";

export const REFRESH_INTERVAL_MS = 10_000;

const NAME_COLUMN: Column<Device> = { title: t("Device"), cell: (device) => <bdi>{deviceName(device)}</bdi> };
const USER_COLUMN: Column<Device> = { title: t("User|account"), cell: (device) => device.user_name };
const COLUMNS: Column<Device>[] = [
  { title: t("Model"), cell: (device) => device.model || device.device_type },
  { title: t("Last sync"), cell: (device) => when(device.last_sync, "short") },
  { title: t("Status"), cell: (device) => <DeviceBadges device={device} /> },
  { title: t("Device policy"), cell: (device) => POLICY_STATES[device.policy] },
];

/** A device that two users share has the same ID for both. */
const keyOf = (device: Device): string => `${device.user} ${device.id}`;

function factsOf(device: Device): Fact[] {
  return [
    [t("User|account"), device.user_name],
    [t("Status"), <DeviceBadges key="state" device={device} />],
    [t("Model"), device.model || device.device_type],
    [t("Operating system"), device.os],
    [t("Device ID"), device.device_id],
    [t("User agent"), device.user_agent],
    [t("ActiveSync version"), device.protocol_version],
    [t("Device policy"), POLICY_STATES[device.policy]],
    [t("First sync"), when(device.first_sync)],
    [t("Last sync"), [when(device.last_sync), device.address].filter(Boolean).join(" · ")],
  ];
}

interface DeviceListProps {
  devices: Device[];
  withUser?: boolean;
  /** Returns the controls in the dialog of a device. */
  actions: (device: Device) => ReactNode;
}

export function DeviceList({ devices, withUser, actions }: DeviceListProps): ReactElement {
  const [openedKey, setOpenedKey] = useState<string>();
  const opened = devices.find((device) => keyOf(device) === openedKey);
  // The dialog must not open again when a device that has left the list returns to it.
  if (openedKey && !opened) setOpenedKey(undefined);
  return (
    <>
      <Listing label={t("Mobile devices")} rows={devices} rowKey={keyOf} onOpen={(device) => setOpenedKey(keyOf(device))}
        columns={[NAME_COLUMN, ...(withUser ? [USER_COLUMN] : []), ...COLUMNS]} />
      {opened && (
        <Editor title={deviceName(opened)} opened onClose={() => setOpenedKey(undefined)}>
          <WipeNotice device={opened} />
          <LoopNotice device={opened} />
          <Facts facts={factsOf(opened)} />
          {actions(opened)}
        </Editor>
      )}
    </>
  );
}
