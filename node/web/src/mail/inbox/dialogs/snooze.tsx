// Asks when messages are to return to the inbox, and moves them to the Snoozed folder.
import { Button, Group, Stack } from "@mantine/core";
import { type ReactElement, useState } from "react";

import { Problem } from "../../../shared/api/client";
import { plural, t } from "../../../shared/language";
import { at, instantOf, knownZone, localOf, parseDay, startOfWeek, utcText } from "../../calendar/time";
import { DateInput, TimeInput } from "../../groupware/date-input";
import { set } from "../../jmap/client";
import { complain } from "../../notices";
import { timeZone } from "../../preferences";
import { apply, type Target } from "../actions";
import { isSnoozedFolder, SNOOZED } from "../data/account";
import { loadFolders } from "../data/headers";
import { longTime } from "../words";
import { close, Form } from "./dialog";

const MORNING_MINUTE = 8 * 60;
const LATER_HOURS = 3;

async function snooze(target: Target, until: string): Promise<void> {
  const { account } = target;
  const denied = new Problem(403, "forbidden", t("You cannot snooze messages in this mailbox."), t("Ask its owner to let you edit all folders."));
  if (!account.folders?.some(isSnoozedFolder)) {
    await set("Mailbox", { accountId: account.id, create: { snoozed: { name: SNOOZED } } }).catch((error: Problem) => {
      throw error.code === "forbidden" ? denied : error;
    });
    await loadFolders(account);
  }
  const folder = account.folders?.find(isSnoozedFolder);
  if (!folder) throw account.error;
  if (!folder.myRights.mayAddItems) throw denied;
  await apply(target, { folder: folder.id, snoozed: { until } }, (n) => plural(n, "{n} message snoozed until {time}", "{n} messages snoozed until {time}", { time: longTime(until) }));
}

export default function Snooze({ target, leave }: { target: Target; leave: (run: () => unknown) => void }): ReactElement {
  const zone = knownZone(timeZone()) ?? "UTC";
  const now = localOf(Date.now(), zone);
  const today = now.toPlainDate();
  const tomorrow = today.add({ days: 1 });
  const [date, setDate] = useState(tomorrow.toString());
  const [time, setTime] = useState("08:00");
  const presets = [
    ...(now.hour + LATER_HOURS < 24 ? [{ label: t("Later today"), local: at(today, (now.hour + LATER_HOURS) * 60) }] : []),
    { label: t("Tomorrow morning"), local: at(tomorrow, MORNING_MINUTE) },
    { label: t("Next week"), local: at(startOfWeek(today, 1).add({ days: 7 }), MORNING_MINUTE) },
  ].map(({ label, local }) => ({ label, until: utcText(instantOf(local, zone)) }));
  const choose = (until: string): void => {
    close();
    leave(() => snooze(target, until).catch(complain));
  };
  const chooseEntered = (): void => {
    const instant = instantOf(parseDay(date)!.toPlainDateTime(time), zone);
    if (instant <= Date.now()) throw new Problem(400, "invalidProperties", t("Choose a time in the future."));
    choose(utcText(instant));
  };
  return (
    <Form title={t("Snooze until")} action={t("Snooze")} run={chooseEntered}>
      <Stack gap="xs">
        {presets.map(({ label, until }, index) => (
          <Button key={label} variant="default" justify="space-between" rightSection={longTime(until)} data-autofocus={index === 0 || undefined} onClick={() => choose(until)}>{label}</Button>
        ))}
      </Stack>
      <Group grow align="start">
        <DateInput label={t("Date")} required min={today.toString()} value={date} onChange={setDate} />
        <TimeInput label={t("Time|of day")} required value={time} onChange={setTime} />
      </Group>
    </Form>
  );
}
