// The browser's own date and time fields follow the browser's language. These follow the user's settings.
import "./styles";
import "../calendar/calendar.css";

import { Combobox, Popover, TextInput, type TextInputProps, useCombobox } from "@mantine/core";
import { type ReactElement, useLayoutEffect, useMemo, useRef, useState } from "react";

import { t } from "../../shared/language";
import { formatDate, formatTime, parseDate, parseTime } from "../calendar/date-text";
import { SmallMonth } from "../calendar/small-month";
import { knownZone, parseDay, today } from "../calendar/time";
import { timeZone, usePreferences } from "../preferences";
import { Tool } from "../shell/icon";

/** `value` is in ISO 8601 format, or empty. */
type Props = Omit<TextInputProps, "value" | "onChange"> & { value: string; onChange: (value: string) => void; min?: string };
interface Notation { format: (value: string) => string; parse: (text: string) => string | undefined; hint: string }

const HALF_HOURS = Array.from({ length: 48 }, (_, index) => new Date(index * 1_800_000).toISOString().slice(11, 16));

/** Returns the props of a text field that reports each valid value, and blocks its form while the text is invalid. */
function useParsedText({ value, onChange, min, error, ...rest }: Props, { format, parse, hint }: Notation): TextInputProps & React.RefAttributes<HTMLInputElement> {
  const [edit, setEdit] = useState<{ text: string; value: string; isValid: boolean; hasBlurred?: boolean }>();
  if (edit && edit.value !== value) setEdit(undefined);
  // The minimum can move past a value that was valid when it was entered.
  const isTooEarly = !edit && !!value && value < (min ?? "");
  const problem = isTooEarly || (edit && !edit.isValid) ? hint : "";
  const ref = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => ref.current?.setCustomValidity(problem), [problem]);
  const type = (text: string): void => {
    const parsed = text.trim() || rest.required ? parse(text) : "";
    const isValid = parsed === "" || (parsed !== undefined && parsed >= (min ?? ""));
    setEdit({ text, value: isValid ? parsed : value, isValid });
    if (isValid) onChange(parsed);
  };
  return {
    ...rest, ref, autoComplete: "off", withAsterisk: false, value: edit?.text ?? (value && format(value)), error: ((isTooEarly || edit?.hasBlurred) && problem) || error,
    onChange: ({ target }) => type(target.value), onBlur: () => setEdit(edit && problem ? { ...edit, hasBlurred: true } : undefined),
  };
}

export function DateInput({ format = formatDate, parse = parseDate, ...props }: Props & { format?: Notation["format"]; parse?: typeof parseDate }): ReactElement {
  const { firstDay } = usePreferences();
  const [isOpen, setOpen] = useState(false);
  const now = today(knownZone(timeZone()) ?? "UTC");
  const day = useMemo(() => parseDay(props.value) ?? now, [props.value, isOpen]);
  const hint = props.min ? t("Enter a date on or after {date}.", { date: formatDate(props.min) }) : t("Enter a date such as {date}.", { date: formatDate(`${now.year}-12-31`) });
  const field = useParsedText(props, { format, parse: (text) => parse(text, now.year), hint });
  const picker = (
    <Popover opened={isOpen} onChange={setOpen} position="bottom-end" shadow="md" width={260} trapFocus returnFocus>
      <Popover.Target><Tool icon="calendar" label={t("Choose a date")} onClick={() => setOpen(!isOpen)} /></Popover.Target>
      {/* Without this attribute on the focused element, Escape would also close the surrounding dialog. */}
      <Popover.Dropdown p="xs" onFocus={({ target }) => target.setAttribute("data-mantine-stop-propagation", "true")}>
        <SmallMonth day={day} today={now} firstDay={firstDay} onChoose={(chosen) => {
          if (chosen.toString() >= (props.min ?? "")) props.onChange(chosen.toString());
          setOpen(false);
        }} />
      </Popover.Dropdown>
    </Popover>
  );
  return <TextInput {...field} rightSection={picker} rightSectionPointerEvents="all" />;
}

export function TimeInput(props: Props): ReactElement {
  const field = useParsedText(props, { format: formatTime, parse: parseTime, hint: t("Enter a time such as {time}.", { time: formatTime("14:30") }) });
  const combobox = useCombobox();
  const nearest = HALF_HOURS.find((time) => time >= props.value);
  const showNearest = (list: HTMLElement | null): void => {
    requestAnimationFrame(() => list?.scrollTo(0, (list.scrollHeight * (HALF_HOURS.indexOf(nearest ?? "23:30") - 2)) / HALF_HOURS.length));
  };
  return (
    <Combobox store={combobox} withinPortal={false} keepMounted={false} onOptionSubmit={(time) => { props.onChange(time); combobox.closeDropdown(); }}>
      <Combobox.Target withExpandedAttribute>
        <TextInput {...field} onClick={() => combobox.openDropdown()} onInput={() => combobox.closeDropdown()} data-mantine-stop-propagation={combobox.dropdownOpened || undefined}
          onBlur={(event) => { field.onBlur?.(event); combobox.closeDropdown(); }} />
      </Combobox.Target>
      <Combobox.Dropdown>
        <Combobox.Options ref={showNearest} className="cal-times" aria-label={t("Times")}>
          {HALF_HOURS.map((time) => <Combobox.Option key={time} value={time} active={time === nearest}>{formatTime(time)}</Combobox.Option>)}
        </Combobox.Options>
      </Combobox.Dropdown>
    </Combobox>
  );
}
