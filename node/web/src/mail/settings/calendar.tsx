import { NativeSelect, Paper, SimpleGrid, Stack } from "@mantine/core";
import type { ReactElement } from "react";

import { ColleagueCalendars } from "../../shared/account/colleague-calendars";
import { Rooms } from "../../shared/account/rooms";
import { t } from "../../shared/language";
import { Page } from "../../shared/parts/page";
import { REMINDER_OFFSETS, reminderText } from "../calendar/words";
import { ZoneSelect } from "../calendar/zone-select";
import { prefer, usePreferences } from "../preferences";
import { BirthdaysSwitch } from "./birthdays-switch";
import { NotificationsSwitch } from "./notifications-switch";
import { WorkingHoursSettings } from "./working-hours";

export default function CalendarSettings(): ReactElement {
  const { defaultReminder, secondTimeZone } = usePreferences();
  const none = { value: "", label: t("None|setting") };
  return (
    <Page title={t("Calendar and reminders")} about={t("Settings apply on all your devices and are saved automatically.")}>
      <Paper withBorder p="md">
        <Stack>
          <SimpleGrid cols={{ base: 1, sm: 2 }}>
            <NativeSelect label={t("Default reminder")} description={t("For events that you create or accept in webmail")} value={defaultReminder}
              data={[none, ...REMINDER_OFFSETS.map((value) => ({ value, label: reminderText(value) }))]} onChange={({ target }) => void prefer({ defaultReminder: target.value })} />
            <ZoneSelect label={t("Second time zone")} description={t("Shown beside the hours of a day or week")} value={secondTimeZone}
              emptyLabel={none.label} onChange={(zone) => void prefer({ secondTimeZone: zone })} />
          </SimpleGrid>
          <NotificationsSwitch name="reminderNotifications" label={t("Also show reminders as desktop notifications")} />
          <BirthdaysSwitch />
        </Stack>
      </Paper>
      <WorkingHoursSettings />
      <ColleagueCalendars />
      <Rooms />
    </Page>
  );
}
