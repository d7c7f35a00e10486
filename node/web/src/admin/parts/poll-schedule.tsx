import { Group, NativeSelect, NumberInput, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";

import { api } from "../../shared/api/client";
import { t } from "../../shared/language";
import { fieldError } from "../../shared/parts/feedback";

/** When another server is polled. A time of day in `at` replaces the interval. */
export interface PollSchedule {
  every: number;
  at: string;
  during: string;
}

export function describeSchedule({ every, at, during }: PollSchedule): string {
  return [at ? t("daily at {time}", { time: at }) : t("every {n} min", { n: every }), during].filter(Boolean).join(", ");
}

export function PollScheduleFields(props: { value: PollSchedule; error: unknown; onChange: (change: Partial<PollSchedule>) => void }) {
  const { value, error, onChange } = props;
  const schedules = useQuery({ queryKey: ["times"], queryFn: () => api("get", "/schedules") });
  const names = (schedules.data?.items ?? []).map(({ name }) => ({ value: name, label: name }));
  return (
    <Group align="flex-start" grow>
      <NumberInput label={t("Polling interval")} suffix=" min" min={1} max={1440} disabled={value.at !== ""} value={value.every || ""}
        error={fieldError(error, "every")} onChange={(every) => onChange({ every: Number(every) })} />
      <TextInput label={t("Or once a day at")} placeholder="06:30" value={value.at} error={fieldError(error, "at")}
        onChange={(e) => onChange({ at: e.currentTarget.value })} />
      <NativeSelect label={t("Schedule")} data={[{ value: "", label: t("Always") }, ...names]} value={value.during.toLowerCase()}
        error={fieldError(error, "during")} onChange={(e) => onChange({ during: e.currentTarget.value })} />
    </Group>
  );
}
