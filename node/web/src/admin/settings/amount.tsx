// Sizes and times in the units that people think in. The node counts in bytes, seconds and so on.

import { Group, Input, NativeSelect, NumberInput } from "@mantine/core";
import { useId, useState } from "react";

/** Names with what each is worth in the node's unit, smallest first. */
export type Units = [name: string, worth: number][];

export const BYTES: Units = [["bytes", 1], ["KB", 2 ** 10], ["MB", 2 ** 20], ["GB", 2 ** 30], ["TB", 2 ** 40]];
export const SECONDS: Units = [["seconds", 1], ["minutes", 60], ["hours", 3600], ["days", 86_400]];

/** A setting's name ends with its unit. */
export function unitsOf(setting: string): Units | undefined {
  if (setting.endsWith("bytes_per_second")) return BYTES.slice(0, -1).map(([name, worth]) => [`${name}/s`, worth]);
  if (setting.endsWith("bytes")) return BYTES;
  const own = SECONDS.find(([name]) => setting.endsWith(name))?.[1];
  return own ? SECONDS.filter(([, worth]) => worth >= own).map(([name, worth]) => [name, worth / own]) : undefined;
}

/** The largest unit in which a number is whole; for nought a handy one. */
function fitting(value: number, units: Units): Units[number] {
  if (value === 0) return units.find(([name]) => /^(MB|hours)/.test(name)) ?? units[0];
  return units.filter(([, worth]) => value % worth === 0).at(-1) ?? units[0];
}

export function amount(value: number, units: Units): string {
  const [name, worth] = fitting(value, units);
  return `${(value / worth).toLocaleString()} ${value === worth ? name.replace(/(?<=[a-z])s$/, "") : name}`;
}

/** A number and its unit. `null` is an empty field. */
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
  const [worth, setWorth] = useState(fitting(props.initial ?? 0, props.units)[1]);
  const [number, setNumber] = useState<number | string>(typeof props.initial === "number" ? props.initial / worth : "");
  const change = (number: number | string, worth: number) => {
    setNumber(number);
    setWorth(worth);
    props.onChange(number === "" ? null : Math.max(Math.sign(Number(number)), Math.round(Number(number) * worth)));
  };
  return (
    <Input.Wrapper id={id} label={props.label} description={props.description || undefined} error={props.error}>
      <Group gap="xs" wrap="nowrap" my={4}>
        <NumberInput id={id} value={number} onChange={(number) => change(number, worth)} min={0} allowNegative={false} hideControls flex={1} maw={260}
          placeholder={props.placeholder} readOnly={props.readOnly} data-autofocus={props.autoFocus || undefined} />
        <NativeSelect aria-label={`Unit: ${props.label}`} value={String(worth)} disabled={props.readOnly} onChange={(e) => change(number, Number(e.currentTarget.value))}
          data={props.units.map(([label, worth]) => ({ label, value: String(worth) }))} />
      </Group>
    </Input.Wrapper>
  );
}
