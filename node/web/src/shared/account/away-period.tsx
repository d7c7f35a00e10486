// The period of the out-of-office reply, which is entered in local time and stored as two instants.
import { Alert, Group, Text, TextInput } from "@mantine/core";
import type { ComponentType, ReactElement } from "react";

import type { Schemas } from "../api/client";
import { t } from "../language";
import { DAY, fromLocalTime, toLocalTime } from "../local-time";
import { useDraft } from "../parts/form";

type Away = Schemas["OutOfOffice"];
interface FieldProps { label: string; description?: string; disabled?: boolean; value: string; onChange: (value: string) => void }
export interface PeriodInputs { zone: string; DateField: ComponentType<FieldProps>; TimeField: ComponentType<FieldProps> }
/** One end of the period. Without a time, the period includes the whole day. */
interface Bound { day: string; time: string }
type Side = "start" | "end";

const nativeField = (type: string) => ({ onChange, ...rest }: FieldProps): ReactElement => <TextInput type={type} {...rest} onChange={(e) => onChange(e.currentTarget.value)} />;
const NATIVE_INPUTS: PeriodInputs = { zone: Intl.DateTimeFormat().resolvedOptions().timeZone, DateField: nativeField("date"), TimeField: nativeField("time") };

/** Returns the reply with its exact times, which the API returns separately. */
export const awayOf = (view: Schemas["UserRulesView"]): Away => ({ ...view.rules.away, starts_at: view.away_starts_at ?? null, ends_at: view.away_ends_at ?? null });

/** Returns an empty string for NaN. */
const utcDay = (instant: number): string => (new Date(instant).toJSON() ?? "").slice(0, 10);

function toBound(instant: string | null | undefined, side: Side, zone: string): Bound {
  if (!instant) return { day: "", time: "" };
  const [day, time] = toLocalTime(Date.parse(instant), zone).split("T");
  if (time !== "00:00") return { day, time };
  return { day: side === "end" ? utcDay(Date.parse(day) - DAY) : day, time: "" };
}

/** Returns the fields as the server stores them, so that a saved form has no changes. */
function toFields({ day, time }: Bound, side: Side, zone: string): Partial<Away> {
  const localDay = side === "end" && !time ? utcDay(Date.parse(day) + DAY) : day;
  const at = day ? fromLocalTime(`${localDay}T${time || "00:00"}`, zone).getTime() : NaN;
  // An invalid day is passed on for the server to refuse, because an empty string means an open end.
  const instant = Number.isNaN(at) ? day : new Date(at).toISOString().replace(".000", "");
  return side === "start" ? { from: utcDay(at), starts_at: instant } : { until: utcDay(at - 1), ends_at: instant };
}

interface Props { away: Away; change: (next: Partial<Away>) => void; inputs?: PeriodInputs }

function BoundFields({ away, change, side, inputs: { zone, DateField, TimeField } }: Required<Props> & { side: Side }): ReactElement {
  const isStart = side === "start";
  const [bound, setBound] = useDraft(toBound(isStart ? away.starts_at : away.ends_at, side, zone));
  const edit = (next: Bound): void => {
    setBound(next);
    change(toFields(next, side, zone));
  };
  return (
    <Group align="flex-end">
      <DateField label={isStart ? t("First day") : t("Last day")} description={isStart ? t("Leave blank to start now") : t("Leave blank for no end date")}
        value={bound.day} onChange={(day) => edit({ ...bound, day })} />
      <TimeField label={isStart ? t("Start time") : t("End time")} description={t("Leave blank for the whole day")} disabled={!bound.day}
        value={bound.time} onChange={(time) => edit({ ...bound, time })} />
    </Group>
  );
}

function periodWarning({ starts_at, ends_at }: Away): string | undefined {
  const [start, end] = [starts_at, ends_at].map((instant) => Date.parse(instant ?? ""));
  if (end <= start) return t("This period ends before it starts.");
  return end <= Date.now() ? t("This period is in the past, so no replies are sent.") : undefined;
}

export function AwayPeriod({ away, change, inputs = NATIVE_INPUTS }: Props): ReactElement {
  const warning = periodWarning(away);
  return (
    <>
      <BoundFields side="start" away={away} change={change} inputs={inputs} />
      <BoundFields side="end" away={away} change={change} inputs={inputs} />
      {warning && <Alert color="yellow" variant="light">{warning}</Alert>}
      <Text size="sm" c="dimmed">{t("Time zone: {zone}", { zone: inputs.zone.replaceAll("_", " ") })}</Text>
    </>
  );
}
