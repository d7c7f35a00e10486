import { Switch } from "@mantine/core";
import { useState } from "react";

import { t } from "../../shared/language";
import { useJmapSession } from "../jmap/session";
import { pushKey } from "../offline/push";
import { prefer, usePreferences } from "../preferences";

/** The preference applies on all devices, but each browser must also give its permission. */
export function NotificationsSwitch({ name, label }: { name: "notifyNewMail" | "reminderNotifications"; label: string }) {
  const isWanted = usePreferences()[name];
  const isSupported = "Notification" in window;
  const hasPush = !!pushKey(useJmapSession());
  const [permission, setPermission] = useState(isSupported ? Notification.permission : "denied");
  const change = async (isOn: boolean) => {
    const answer = isOn && permission !== "granted" ? await Notification.requestPermission() : permission;
    setPermission(answer);
    if (!isOn || answer === "granted") await prefer({ [name]: isOn });
  };
  const description = permission === "denied"
    ? t("This browser does not allow notifications from this site. Check its site settings.")
    : hasPush ? t("Notifications also appear while webmail is closed, until you sign out. They are sent in encrypted form through your browser’s push service.")
    : t("Notifications appear on a computer while webmail is open in a tab.");
  return (
    <Switch label={label} description={description} disabled={!isSupported}
      checked={isWanted && permission === "granted"} onChange={(event) => void change(event.currentTarget.checked)} />
  );
}
