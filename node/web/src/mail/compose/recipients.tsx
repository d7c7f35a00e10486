// A field of addresses with autocomplete.
import { useQuery } from "@tanstack/react-query";
import { type KeyboardEvent, type ReactNode, useEffect, useId, useRef, useState } from "react";

import { t } from "../../shared/language";
import { Avatar } from "../shell/avatar";
import { Icon } from "../shell/icon";
import { distinct, isAddress, isSame, readAddresses, written } from "./addresses";
import type { Address } from "./open";
import type { Suggestion } from "./suggestions";

const MOST = 8;

const matching = async (text: string, signal: AbortSignal): Promise<Suggestion[]> => (await import("./suggestions")).suggestions(text, MOST, signal);

interface Props { label: string; people: Address[]; typed: string; change: (people: Address[], typed: string) => void; type: (typed: string) => void; autoFocus?: boolean; children?: ReactNode }

export function Recipients({ label, people, typed, change, type, autoFocus, children }: Props) {
  const id = useId();
  const input = useRef<HTMLInputElement>(null);
  const [asked, setAsked] = useState("");
  const [chosen, setChosen] = useState(0);
  const text = typed.trim();
  useEffect(() => {
    const timer = setTimeout(() => setAsked(document.activeElement === input.current ? text : ""), 120);
    return () => clearTimeout(timer);
  }, [text]);
  const { data } = useQuery({ queryKey: ["recipients", asked], queryFn: ({ signal }) => matching(asked, signal), enabled: !!asked, placeholderData: (before) => before });
  // what was found for fewer letters must not be taken for these, nor somebody else for a whole address
  const fits = (one: Address) => (isAddress(text) ? isSame(one, { email: text }) : asked === text || written(one).toLowerCase().includes(text.toLowerCase()));
  const offered = text && asked ? (data ?? []).filter((one) => fits(one) && !people.some((other) => isSame(one, other))).slice(0, MOST) : [];
  const active = Math.min(chosen, offered.length - 1);
  const add = (more: Suggestion[]) => {
    change(distinct([...people, ...more.flatMap((one) => one.members ?? one)]), "");
    setChosen(0);
    setAsked("");
  };
  const edit = (one: Address) => {
    change(distinct([...people.filter((other) => other !== one), ...readAddresses(typed)]), written(one));
    input.current?.focus();
  };
  const remove = (one: Address) => {
    input.current?.focus();
    change(people.filter((other) => other !== one), typed);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const { key } = event;
    const isInQuotes = typed.split('"').length % 2 === 0;
    if (event.nativeEvent.isComposing) return;
    if (offered.length > 0 && (key === "ArrowDown" || key === "ArrowUp")) setChosen((active + offered.length + (key === "ArrowDown" ? 1 : -1)) % offered.length);
    else if (offered.length > 0 && (key === "Enter" || (key === "Tab" && !event.shiftKey && !isAddress(text)))) add([offered[active]]);
    else if (offered.length > 0 && key === "Escape") setAsked("");
    else if (key === "Enter" || ((key === ";" || key === ",") && text.includes("@") && !isInQuotes) || (key === " " && isAddress(text))) add(readAddresses(typed));
    else if (key === "Backspace" && !typed && people.length > 0) edit(people.at(-1)!);
    else return;
    event.preventDefault();
  };
  return (
    <div className="compose-row">
      <label htmlFor={id}>{label}</label>
      <div className="compose-people">
        {people.map((one) => (
          <span key={one.email} className="compose-chip" data-wrong={!isAddress(one.email) || undefined} title={written(one)} onDoubleClick={() => edit(one)}>
            <span dir="auto">{one.name ? <>{one.name} <small>{one.email}</small></> : one.email}</span>
            <button type="button" tabIndex={-1} aria-label={t("Remove {name}", { name: one.email })} onMouseDown={(event) => event.preventDefault()} onClick={() => remove(one)}>
              <Icon name="close" size={14} />
            </button>
          </span>
        ))}
        <input id={id} ref={input} role="combobox" aria-autocomplete="list" aria-expanded={offered.length > 0} aria-controls={`${id}-list`} autoFocus={autoFocus}
          aria-activedescendant={active >= 0 ? `${id}-${active}` : undefined} aria-description={people.map(written).join(", ") || undefined}
          autoComplete="off" autoCapitalize="none" spellCheck={false} inputMode="email" dir="auto" value={typed}
          onChange={(event) => type(event.currentTarget.value)} onKeyDown={onKeyDown} onBlur={() => text && document.hasFocus() && add(readAddresses(typed))}
          onPaste={(event) => {
            const pasted = readAddresses(event.clipboardData.getData("text/plain"));
            if (typed || !pasted.some(({ email }) => isAddress(email))) return;
            event.preventDefault();
            add(pasted);
          }} />
        <div id={`${id}-list`} className="compose-offers" role="listbox" aria-label={t("Suggestions")} hidden={offered.length === 0} onMouseDown={(event) => event.preventDefault()}>
          {offered.map((one, at) => (
            <div key={at} id={`${id}-${at}`} role="option" aria-selected={at === active} onClick={() => add([one])}>
              <Avatar name={one.name ?? ""} address={one.email} />
              <span dir="auto">{one.name} <small>{one.detail ?? one.email}</small></span>
            </div>
          ))}
        </div>
      </div>
      {children}
    </div>
  );
}
