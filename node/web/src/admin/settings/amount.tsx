// Sizes and times in the units that people think in. The node counts in bytes, seconds and so on.

import { Group, Input, NativeSelect, NumberInput, type NumberInputProps } from "@mantine/core";
import { useId, useState } from "react";

import { locale, plural, t } from "../../shared/language";

interface Unit {
  label: string;
  /** The size of the unit in the node's unit. */
  worth: number;
  /** Formats a number with the unit, if the label alone does not suffice. */
  format?: (n: number) => string;
  /** Whether the unit is preselected for an empty field and for 0. */
  usual?: boolean;
}

/** Units in ascending order. */
export type Units = Unit[];

export const BYTES: Units = [
  { label: t("bytes"), worth: 1 },
  { label: "KB", worth: 2 ** 10 },
  { label: "MB", worth: 2 ** 20, usual: true },
  { label: "GB", worth: 2 ** 30 },
  { label: "TB", worth: 2 ** 40 },
];

export const SECONDS: Units = [
  { label: t("seconds"), worth: 1, format: (n) => plural(n, "{n} second", "{n} seconds") },
  { label: t("minutes"), worth: 60, format: (n) => plural(n, "{n} minute", "{n} minutes") },
  { label: t("hours"), worth: 3600, format: (n) => plural(n, "{n} hour", "{n} hours"), usual: true },
  { label: t("days"), worth: 86_400, format: (n) => plural(n, "{n} day", "{n} days") },
];

const SECONDS_BY_SUFFIX = { seconds: 1, minutes: 60, hours: 3600, days: 86_400 };

/** A setting's name ends with its unit. Units of time that exceed `max` are left out. */
export function unitsOf(setting: string, max = Infinity): Units | undefined {
  if (setting.endsWith("bytes_per_second")) return BYTES.slice(0, -1).map((unit) => ({ ...unit, label: `${unit.label}/s` }));
  if (setting.endsWith("bytes")) return BYTES;
  const own = Object.entries(SECONDS_BY_SUFFIX).find(([suffix]) => setting.endsWith(suffix))?.[1];
  const usual = own === SECONDS_BY_SUFFIX.minutes ? own : SECONDS_BY_SUFFIX.hours;
  return own ? SECONDS.filter((unit) => unit.worth >= own && unit.worth <= max * own).map((unit) => ({ ...unit, worth: unit.worth / own, usual: unit.worth === usual })) : undefined;
}

/** Returns the largest unit in which the value is a whole number. */
function fitting(value: number, units: Units): Unit {
  if (value === 0) return units.find((unit) => unit.usual) ?? units[0];
  return units.filter((unit) => value % unit.worth === 0).at(-1) ?? units[0];
}

export function amount(value: number, units: Units): string {
  const { label, worth, format } = fitting(value, units);
  return format?.(value / worth) ?? `${(value / worth).toLocaleString(locale)} ${label}`;
}

/** What the two fields hold, and the value that it stands for. */
interface Typed {
  number: number | string;
  worth: number;
  value: number | null;
}

function typedOf(value: number | null, units: Units): Typed {
  const { worth } = fitting(value ?? 0, units);
  return { number: value === null ? "" : value / worth, worth, value };
}

type AmountFieldProps = Omit<NumberInputProps, "label" | "value" | "onChange"> & {
  /** Names the unit field for screen readers. */
  label: string;
  units: Units;
  value: number | null;
  onChange: (value: number | null) => void;
};

/** A number and its unit, without a label. `null` is an empty field. */
export function AmountField({ label, units, value, onChange, ...input }: AmountFieldProps) {
  const [typed, setTyped] = useState(() => typedOf(value, units));
  if (typed.value !== value) setTyped(typedOf(value, units));
  const change = (number: number | string, worth: number) => {
    // A small positive amount must not be rounded to 0, which often means "unlimited".
    const next = number === "" ? null : Math.max(Math.sign(Number(number)), Math.round(Number(number) * worth));
    const valid = Number.isNaN(next) ? null : next;
    setTyped({ number, worth, value: valid });
    onChange(valid);
  };
  return (
    <Group gap="xs" wrap="nowrap">
      <NumberInput {...input} value={typed.number} onChange={(number) => change(number, typed.worth)} min={0} allowNegative={false} hideControls />
      <NativeSelect aria-label={t("Unit: {label}", { label })} flex="none" value={String(typed.worth)} disabled={input.readOnly}
        onChange={(e) => change(typed.number, Number(e.currentTarget.value))} data={units.map((unit) => ({ label: unit.label, value: String(unit.worth) }))} />
    </Group>
  );
}

/** An `AmountField` with a label that keeps its own value. */
export function AmountInput(props: {
  label: string;
  description?: string;
  placeholder?: string;
  units: Units;
  initial: number | null | undefined;
  onChange: (value: number | null) => void;
  readOnly?: boolean;
  error?: string;
  autoFocus?: boolean;
}) {
  const id = useId();
  const [value, setValue] = useState(props.initial ?? null);
  return (
    <Input.Wrapper id={id} label={props.label} description={props.description || undefined} error={props.error}>
      <AmountField id={id} label={props.label} units={props.units} value={value} onChange={(next) => { setValue(next); props.onChange(next); }}
        flex={1} maw={260} my={4} placeholder={props.placeholder} readOnly={props.readOnly} data-autofocus={props.autoFocus || undefined} />
    </Input.Wrapper>
  );
}
