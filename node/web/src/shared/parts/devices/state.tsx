// The name and the state of an ActiveSync device, in words.

import { Alert, Badge, Group } from "@mantine/core";
import type { ReactElement } from "react";

import type { Schemas } from "../../api/client";
import { when } from "../../format";
import { t } from "../../language";

export type Device = Schemas["MobileDeviceView"];
type Wipe = Schemas["DeviceWipeView"];
type Label = [colour: string, text: string];

export const ACCESS_STATES: Record<Device["access"], Label> = {
  allowed: ["green", t("Allowed|device")],
  quarantined: ["yellow", t("Quarantined|device")],
  blocked: ["red", t("Blocked|device")],
};

const WIPE_STATES: Record<Wipe["state"], Label> = {
  pending: ["yellow", t("Wipe pending")],
  acknowledged: ["gray", t("Wiped")],
  unverified: ["yellow", t("Wipe unverified")],
  failed: ["red", t("Wipe failed")],
};

export const POLICY_STATES: Record<Device["policy"], string> = {
  not_required: t("Not required|policy"),
  applied: t("Applied|policy"),
  partial: t("Partly applied|policy"),
  not_applied: t("Not applied|policy"),
};

export const deviceName = (device: Device): string => device.name || device.model || device.device_type || device.device_id;

/** Returns whether the server still sends the wipe request to the device. */
export const hasOpenWipe = ({ wipe }: Device): boolean => Boolean(wipe && wipe.state !== "acknowledged");

/** A wipe request takes precedence over the access state. */
export function DeviceBadges({ device }: { device: Device }): ReactElement {
  const labels = [device.wipe ? WIPE_STATES[device.wipe.state] : ACCESS_STATES[device.access]];
  if (device.looping_command) labels.push(["red", t("Sync loop")]);
  return <Group gap={4}>{labels.map(([colour, text]) => <Badge key={text} color={colour} variant="dot" miw="max-content">{text}</Badge>)}</Group>;
}

function wipeOrigin({ requester, requested }: Wipe): string {
  const time = when(requested);
  if (requester === "administrator") return t("An administrator requested it on {time}.", { time });
  if (requester === "owner") return t("The user requested it on {time}.", { time });
  return t("It was requested automatically on {time}, because the user was disabled.", { time });
}

function wipeProgress(device: Device, wipe: Wipe): string {
  const time = wipe.reported ? when(wipe.reported) : "";
  switch (wipe.state) {
    case "pending":
      return wipe.kind === "account" && !device.supports_account_wipe
        ? t("The device does not support an account-only wipe. It keeps its data, but can no longer synchronise.")
        : t("The device performs the wipe when it next connects. Until then, it keeps its data.");
    case "acknowledged":
      return t("The device acknowledged the wipe on {time}. Remove it from the list before you set it up again.", { time });
    case "unverified":
      return t("The wipe was acknowledged on {time}, but without valid credentials. The server repeats the request.", { time });
    case "failed":
      return t("The device reported on {time} that the wipe failed. The server repeats the request.", { time });
  }
}

export function WipeNotice({ device }: { device: Device }): ReactElement | null {
  const { wipe } = device;
  if (!wipe) return null;
  return (
    <Alert color={WIPE_STATES[wipe.state][0]} variant="light" role="status" title={wipe.kind === "full" ? t("Full wipe") : t("Account-only wipe")}>
      {wipeOrigin(wipe)} {wipeProgress(device, wipe)}
    </Alert>
  );
}

export function LoopNotice({ device: { looping_command: command } }: { device: Device }): ReactElement | null {
  if (!command) return null;
  return (
    <Alert color="red" variant="light" role="status" title={t("Sync loop")}>
      {t("The device repeats the command {command} without progress and is throttled. Removing the account from the device and adding it again usually ends the loop.", { command })}
    </Alert>
  );
}
