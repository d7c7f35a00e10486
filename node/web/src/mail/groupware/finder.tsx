import { Combobox, TextInput, useCombobox } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { useQuery } from "@tanstack/react-query";
import { useEffect, useLayoutEffect, useRef, useState } from "react";

export interface Found<T> { key: string; name: string; detail?: string; value: T }

interface Props<T> {
  label: string;
  placeholder?: string;
  /** Says which `find` this is. */
  queryKey: unknown[];
  find: (text: string, signal: AbortSignal) => Promise<Found<T>[]>;
  /** Offers something before anything is typed. */
  offersAll?: boolean;
  /** What the text itself stands for, if anything. It is taken when the field is left, too. */
  literal?: (text: string) => T[];
  /** Said of a text that stands for nothing. */
  hint: string;
  onChoose: (values: T[]) => void;
}

/** A field that completes what is typed, and adds it to a list beside it. */
export function Finder<T>({ label, placeholder, queryKey, find, offersAll, literal, hint, onChoose }: Props<T>) {
  const [typed, setTyped] = useState("");
  const [isLeft, setLeft] = useState(false);
  const [text] = useDebouncedValue(typed.trim(), 120);
  const combobox = useCombobox();
  const isAsked = combobox.dropdownOpened && text === typed.trim() && (!!text || !!offersAll);
  const { data } = useQuery({ queryKey: [...queryKey, text], queryFn: ({ signal }) => find(text, signal), enabled: isAsked });
  const found = (isAsked && data) || [];
  useEffect(() => void (found.length > 0 && text && !literal?.(text).length ? combobox.selectFirstOption() : combobox.resetSelectedOption()), [data, isAsked]);
  // The browser refuses to submit the form while the field holds text that has not been added to the list.
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => input.current?.setCustomValidity(typed.trim() ? hint : ""), [typed, hint]);
  const choose = (values: T[]) => {
    if (values.length === 0) return setLeft(true);
    onChoose(values);
    setTyped("");
    combobox.closeDropdown();
  };
  return (
    <Combobox store={combobox} withinPortal={false} keepMounted={false} onOptionSubmit={(key) => choose(found.filter((one) => one.key === key).map(({ value }) => value))}>
      <Combobox.Target withExpandedAttribute>
        <TextInput ref={input} label={label} placeholder={placeholder} dir="auto" autoComplete="off" value={typed} error={isLeft && typed.trim() && hint}
          aria-expanded={found.length > 0} data-mantine-stop-propagation={found.length > 0 || undefined}
          onChange={({ target }) => { setTyped(target.value); setLeft(false); combobox.openDropdown(); }} onClick={() => combobox.openDropdown()}
          onBlur={() => { combobox.closeDropdown(); choose(literal?.(typed) ?? []); }}
          onKeyDown={(event) => {
            if (event.key !== "Enter" || event.nativeEvent.isComposing || (found.length > 0 && combobox.getSelectedOptionIndex() >= 0)) return;
            // Enter here does not send the form
            event.preventDefault();
            choose(literal?.(typed) ?? []);
          }} />
      </Combobox.Target>
      <Combobox.Dropdown hidden={found.length === 0}>
        <Combobox.Options aria-label={label}>
          {found.map(({ key, name, detail }) => <Combobox.Option key={key} value={key}><bdi>{name}</bdi> <small><bdi>{detail}</bdi></small></Combobox.Option>)}
        </Combobox.Options>
      </Combobox.Dropdown>
    </Combobox>
  );
}
