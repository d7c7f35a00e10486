// When a message is to go.
import { useState } from "react";

import { t } from "../../shared/language";
import { timeZone } from "../preferences";

const DAY = 24 * 3600_000;

/** What the clocks of the user's zone show, as a field for dates has it. */
const clockAt = (time: number) => new Date(time).toLocaleString("sv-SE", { timeZone: timeZone() }).replace(" ", "T").slice(0, 16);

function momentOf(clock: string): Date {
  const wanted = Date.parse(`${clock}Z`);
  const nearer = (guess: number) => guess + wanted - Date.parse(`${clockAt(guess)}Z`);
  return new Date(Number.isNaN(wanted) ? wanted : nearer(nearer(wanted)));
}

/** Tomorrow morning and afternoon, and the morning of the next Monday. */
export function usualTimes(): Date[] {
  const today = Date.parse(clockAt(Date.now()).slice(0, 10));
  const at = (days: number, time: string) => momentOf(`${new Date(today + days * DAY).toISOString().slice(0, 10)}T${time}`);
  const toMonday = 7 - ((new Date(today).getUTCDay() + 6) % 7);
  return [at(1, "08:00"), at(1, "13:00"), ...(toMonday > 1 ? [at(toMonday, "08:00")] : [])];
}

export function Later({ done }: { done: (at?: Date) => void }) {
  const [clock, setClock] = useState(clockAt(usualTimes()[0].getTime()));
  const at = momentOf(clock);
  const fits = at.getTime() > Date.now() && at.getTime() < Date.now() + 365 * DAY;
  return (
    <div className="compose-bar" onKeyDown={(event) => {
      if (event.key !== "Escape" && !(event.key === "Enter" && event.target instanceof HTMLInputElement && fits)) return;
      event.preventDefault();
      done(event.key === "Enter" ? at : undefined);
    }}>
      <input type="datetime-local" aria-label={t("Date and time")} aria-invalid={!fits} autoFocus value={clock} onChange={(event) => setClock(event.currentTarget.value)} />
      <span>{fits ? timeZone().replaceAll("_", " ") : t("Choose a time within the next year.")}</span>
      <button type="button" className="shell-button" disabled={!fits} onClick={() => done(at)}>{t("Schedule send")}</button>
      <button type="button" className="shell-button" onClick={() => done()}>{t("Cancel")}</button>
    </div>
  );
}
