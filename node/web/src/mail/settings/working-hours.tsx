// The working hours of the user, and of the accounts whose calendar the user edits.
import {
  Button,
  Checkbox,
  Fieldset,
  Group,
  NativeSelect,
  Paper,
  Stack,
  Switch,
} from "@mantine/core";
import { type ReactElement, useState } from "react";

import { t } from "../../shared/language";
import { at, knownZone, MINUTES_A_DAY, today } from "../calendar/time";
import { setWorkingHours, useWorkingHours } from "../calendar/use-working-hours";
import { timeText, weekdayName } from "../calendar/words";
import {
  defaultHours,
  WEEKDAYS,
  withDayToggled,
  withStart,
  type WorkingHours,
  type WorkingPeriod,
} from "../calendar/working-hours";
import { ZoneSelect } from "../calendar/zone-select";
import { useFolders } from "../groupware/folders";
import { Failure } from "../groupware/parts";
import { attempt } from "../groupware/records";
import { ownAccount } from "../jmap/session";
import { timeZone, usePreferences } from "../preferences";

const STEP = 15;
const MAX_PERIODS = 28;

interface TimeProps {
  label: string;
  value: number;
  isOffered: (minute: number) => boolean;
  onChange: (minute: number) => void;
}

function TimeSelect({ label, value, isOffered, onChange }: TimeProps): ReactElement {
  const day = today("UTC");
  const steps = Array.from({ length: MINUTES_A_DAY / STEP + 1 }, (_, index) => index * STEP);
  // Another client may have stored a time between the steps.
  const minutes = [...new Set([...steps.filter(isOffered), value])].sort((a, b) => a - b);
  return (
    <NativeSelect
      label={label}
      value={String(value)}
      data={minutes.map((minute) => ({ value: String(minute), label: timeText(at(day, minute)) }))}
      onChange={({ target }) => onChange(Number(target.value))}
    />
  );
}

interface PeriodProps {
  label: string;
  period: WorkingPeriod;
  onChange: (period: WorkingPeriod) => void;
  onRemove?: () => void;
}

function PeriodFields({ label, period, onChange, onRemove }: PeriodProps): ReactElement {
  const { firstDay } = usePreferences();
  const indexes = WEEKDAYS.map((_, position) => (position + firstDay - 1) % 7);
  return (
    <Fieldset legend={label}>
      <Group gap="lg" mb="xs">
        {indexes.map((index) => (
          <Checkbox
            key={index}
            styles={{ label: { paddingInlineStart: 6 } }}
            label={weekdayName(index + 1, "short")}
            checked={period.days.includes(WEEKDAYS[index])}
            onChange={() => onChange(withDayToggled(period, WEEKDAYS[index]))}
          />
        ))}
      </Group>
      <Group gap="sm" align="flex-end">
        <TimeSelect
          label={t("Start time")}
          value={period.start}
          isOffered={(minute) => minute < MINUTES_A_DAY}
          onChange={(start) => onChange(withStart(period, start))}
        />
        <TimeSelect
          label={t("End time")}
          value={period.end}
          isOffered={(minute) => minute > period.start}
          onChange={(end) => onChange({ ...period, end })}
        />
        {onRemove && (
          <Button variant="default" onClick={onRemove}>
            {t("Remove")}
          </Button>
        )}
      </Group>
    </Fieldset>
  );
}

interface HoursProps {
  hours: WorkingHours;
  onChange: (hours: WorkingHours) => void;
}

function HoursFields({ hours, onChange }: HoursProps): ReactElement {
  const { periods } = hours;
  const replace = (index: number, ...replacement: WorkingPeriod[]): void =>
    onChange({
      ...hours,
      periods: [...periods.slice(0, index), ...replacement, ...periods.slice(index + 1)],
    });
  return (
    <>
      {periods.map((period, index) => (
        <PeriodFields
          key={index}
          label={t("Period {n}", { n: index + 1 })}
          period={period}
          onChange={(changed) => replace(index, changed)}
          onRemove={periods.length > 1 ? () => replace(index) : undefined}
        />
      ))}
      <Group>
        <Button
          variant="default"
          disabled={periods.length >= MAX_PERIODS}
          onClick={() => replace(periods.length, periods[periods.length - 1])}
        >
          {t("Add a period")}
        </Button>
      </Group>
      <ZoneSelect
        label={t("Time zone of the working hours")}
        value={hours.timeZone}
        onChange={(zone) => onChange({ ...hours, timeZone: zone })}
      />
    </>
  );
}

export function WorkingHoursSettings(): ReactElement {
  const [accountId, setAccountId] = useState(ownAccount());
  const { hours, error } = useWorkingHours(accountId);
  const { folders = [] } = useFolders("Calendar");
  const editable = folders.filter(({ isOwn, mayWrite }) => mayWrite && !isOwn);
  const others = new Map(editable.map((folder) => [folder.accountId, folder.owner]));
  const owners = [[ownAccount(), t("My own")], ...others];
  const save = (changed: WorkingHours | null): void =>
    attempt(setWorkingHours(accountId, hours ?? null, changed));
  return (
    <Paper withBorder p="md">
      <Stack>
        {others.size > 0 && (
          <NativeSelect
            label={t("Whose working hours")}
            data={owners.map(([value, label]) => ({ value, label }))}
            value={accountId}
            onChange={({ target }) => setAccountId(target.value)}
          />
        )}
        <Switch
          label={t("Set working hours")}
          description={t(
            "The calendar shades the other hours. Colleagues see them when they plan a meeting.",
          )}
          disabled={hours === undefined}
          checked={!!hours}
          onChange={() => save(hours ? null : defaultHours(knownZone(timeZone()) ?? "Etc/UTC"))}
        />
        <Failure error={error} />
        {hours && <HoursFields hours={hours} onChange={save} />}
      </Stack>
    </Paper>
  );
}
