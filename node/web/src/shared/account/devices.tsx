import { Button, Center, Paper, Text } from "@mantine/core";
import { QRCodeSVG } from "qrcode.react";
import { useState } from "react";

import { t } from "../language";
import { Editor } from "../parts/editor";
import { useSession } from "../session";

/** The profile for Apple's devices, and the way to it for one that lies beside the computer. */
export function Devices({ hasActiveSync, hasEws }: { hasActiveSync: boolean; hasEws: boolean }) {
  const [shown, setShown] = useState(false);
  // administrators come by a port that phones outside do not reach
  const host = location.port === "4040" ? location.hostname : location.host;
  const origin = useSession().data?.public_url ?? `https://${host}`;
  const phoneLabel = hasActiveSync ? t("Set up iPhone or iPad") : t("Set up iPhone, iPad or Mac");
  return (
    <>
      {hasActiveSync && <Button component="a" href="/api/v1/session/apple-profile/activesync" variant="default">{phoneLabel}</Button>}
      <Button component="a" href="/api/v1/session/apple-profile" variant="default">{hasActiveSync ? t("Set up Mac") : phoneLabel}</Button>
      {hasEws && <Button component="a" href="/api/v1/session/apple-profile/ews" variant="default">{t("Set up Exchange on a Mac")}</Button>}
      <Button variant="default" onClick={() => setShown(true)}>{t("QR code")}</Button>
      <Editor title={t("Set up a phone")} opened={shown} onClose={() => setShown(false)}>
        <Center><Paper p="xs" bg="white"><QRCodeSVG value={`${origin}/account`} size={208} level="M" title={t("QR code with the address of this page")} /></Paper></Center>
        <Text size="sm">{t("Scan the code with the camera, sign in, and choose “{button}”. The code contains no password.", { button: phoneLabel })}</Text>
      </Editor>
    </>
  );
}
