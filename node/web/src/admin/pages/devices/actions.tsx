// What an administrator can do with one ActiveSync device.

import { Alert, Button, Code, Group, Stack, Text, TextInput } from "@mantine/core";
import { type ReactElement, useState } from "react";

import { api, Problem } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { DeviceActions } from "../../../shared/parts/devices/actions";
import { type Device, deviceName } from "../../../shared/parts/devices/state";
import { Editor } from "../../../shared/parts/editor";
import { Confirm, ProblemAlert } from "../../../shared/parts/feedback";
import { useChange } from "../../../shared/parts/sharing/home";
import { IfChangeable } from "../../parts/permissions";

const ACCESS_ACTIONS: [Device["access"], string][] = [["allowed", t("Allow|device")], ["quarantined", t("Quarantine|device")], ["blocked", t("Block|device")]];

const pathOf = (device: Device) => ({ id: device.user, device: device.id });

export function AdminActions({ device }: { device: Device }): ReactElement {
  const at = pathOf(device);
  // An account-only wipe that has not succeeded can be replaced by a full one.
  const offersFullWipe = !device.wipe || (device.wipe.kind === "account" && device.wipe.state !== "acknowledged");
  return (
    <IfChangeable id={device.user}>
      {!device.wipe && <AccessButtons device={device} />}
      <DeviceActions device={device}
        wipeAccount={() => api("post", "/users/{id}/devices/{device}/wipe", { at, body: { kind: "account" } })}
        cancelWipe={() => api("delete", "/users/{id}/devices/{device}/wipe", { at })}
        remove={() => api("delete", "/users/{id}/devices/{device}", { at })}>
        {offersFullWipe && <FullWipeButton device={device} />}
      </DeviceActions>
    </IfChangeable>
  );
}

function AccessButtons({ device }: { device: Device }): ReactElement {
  const change = useChange((access: Device["access"]) => api("put", "/users/{id}/devices/{device}/access", { at: pathOf(device), body: { access } }));
  return (
    <Stack gap={4}>
      <Group gap="xs" role="group" aria-label={t("Access state")}>
        {ACCESS_ACTIONS.map(([access, label]) => (
          <Button key={access} variant={access === device.access ? "filled" : "default"} aria-pressed={access === device.access} onClick={() => change.mutate(access)}>{label}</Button>
        ))}
      </Group>
      <Text size="sm" c="dimmed">{t("A quarantined device sees its folders, but no items. A blocked device is rejected. Both keep the data that they already have.")}</Text>
      <ProblemAlert error={change.error} />
    </Stack>
  );
}

function FullWipeButton({ device }: { device: Device }): ReactElement {
  const [step, setStep] = useState<"explain" | "confirm">();
  const close = (): void => setStep(undefined);
  return (
    <>
      <Button color="red" variant="light" onClick={() => setStep("explain")}>{t("Wipe entire device")}</Button>
      <Confirm opened={step === "explain"} title={t("Reset {device} to its factory settings?", { device: deviceName(device) })} action={t("Continue")}
        onConfirm={() => setStep("confirm")} onClose={close}>
        <Text>{t("Use a full wipe only for a device that belongs to your organisation, or with the consent of its owner. An account-only wipe leaves private data intact.")}</Text>
      </Confirm>
      {step === "confirm" && <FullWipeConfirmation device={device} close={close} />}
    </>
  );
}

function FullWipeConfirmation({ device, close }: { device: Device; close: () => void }): ReactElement {
  const [typed, setTyped] = useState("");
  const wipe = useChange(() => api("post", "/users/{id}/devices/{device}/wipe", { at: pathOf(device), body: { kind: "full", confirm_device_id: typed } }), close);
  const isMismatch = wipe.error instanceof Problem && wipe.error.field === "confirm_device_id";
  return (
    <Editor title={t("Confirm the full wipe")} opened onClose={close} save={t("Erase all data")} onSave={() => wipe.mutate()} busy={wipe.isPending} error={isMismatch ? undefined : wipe.error}>
      <Alert color="red" variant="light" role="note" title={t("This erases everything on {device} of {user}", { device: deviceName(device), user: device.user_name })}>
        {t("All accounts, apps, photos, messages and other private data on the device are deleted when it next connects. They cannot be recovered from this server.")}
      </Alert>
      <TextInput label={t("Type the device ID to confirm")} description={<Code className="wrap">{device.device_id}</Code>} data-autofocus autoComplete="off" autoCapitalize="none" spellCheck={false}
        value={typed} onChange={(event) => setTyped(event.currentTarget.value)} error={isMismatch && t("This is not the ID of the device.")} errorProps={{ role: "alert" }} />
    </Editor>
  );
}
