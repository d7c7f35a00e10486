import { type ComboboxItem, type OptionsFilter, Select } from "@mantine/core";
import { type KeyboardEvent, type ReactElement, useMemo, useState } from "react";

import { t } from "../../shared/language";
import { hasWords } from "../groupware/records";
import { formerName, zoneOptions } from "./zones";

interface Props {
  label: string;
  description?: string;
  /** The text for the empty value. Without it, a zone must be selected. */
  emptyLabel?: string;
  value: string;
  onChange: (zone: string) => void;
}

const matching: OptionsFilter = ({ options, search }) =>
  (options as ComboboxItem[]).filter(({ value, label }) =>
    hasWords(search, label, formerName(value)),
  );

/**
 * Enter in an open list chooses the highlighted zone, and must not submit the form. Mantine forgets
 * the highlight shortly after the list opens, which affects text that is pasted or typed quickly.
 */
function chooseOnEnter(event: KeyboardEvent<HTMLInputElement>): void {
  const input = event.currentTarget;
  if (event.key !== "Enter" || input.ariaExpanded !== "true") return;
  event.preventDefault();
  const list = document.getElementById(input.getAttribute("aria-controls") ?? "");
  list?.querySelector<HTMLElement>("[data-combobox-selected]")?.click();
}

/** A list of time zones that is searched by typing a current or former name. */
export function ZoneSelect({ emptyLabel, value, onChange, ...labels }: Props): ReactElement {
  // The list stays mounted so that `aria-controls` can name it, but is empty while it is closed.
  const [isOpen, setOpen] = useState(false);
  const options = useMemo(() => {
    const zones = zoneOptions(Intl.supportedValuesOf("timeZone"), value);
    return emptyLabel ? [{ value: "", label: emptyLabel }, ...zones] : zones;
  }, [emptyLabel, value]);
  return (
    <Select
      {...labels}
      searchable
      selectFirstOptionOnChange
      allowDeselect={false}
      data={options}
      filter={matching}
      nothingFoundMessage={t("No time zone matches. Try a large city nearby.")}
      comboboxProps={{ keepMounted: true, withinPortal: false }}
      limit={isOpen ? Infinity : 0}
      onDropdownOpen={() => setOpen(true)}
      onDropdownClose={() => setOpen(false)}
      withScrollArea={false}
      styles={{ options: { maxHeight: "14rem", overflowY: "auto" } }}
      value={value}
      onChange={(zone) => zone !== null && onChange(zone)}
      onKeyDown={chooseOnEnter}
      onFocus={({ target }) => target.select()}
    />
  );
}
