// Asks for the date and time at which a message is sent.
import { type KeyboardEvent, lazy, type ReactElement, useState } from "react";

import { t } from "../../shared/language";
import { DAY } from "../../shared/local-time";
import { timeZone } from "../preferences";
import { clockAt, momentOf, usualTimes } from "./send-times";

// With a static import, the editor's script would list every file that these fields need.
const loadFields = () => import("../groupware/date-input");
const DateInput = lazy(async () => ({ default: (await loadFields()).DateInput }));
const TimeInput = lazy(async () => ({ default: (await loadFields()).TimeInput }));

/** Escape in an open picker closes only the picker. The editor ignores a key whose default is prevented. */
function keepOpen(event: KeyboardEvent): void {
  if (event.key === "Escape" && (event.target as Element).hasAttribute("data-mantine-stop-propagation")) event.preventDefault();
}

export default function Later({ done }: { done: (at?: Date) => void }): ReactElement {
  const [initialDate, initialTime] = clockAt(usualTimes()[0].getTime()).split("T");
  const [date, setDate] = useState(initialDate);
  const [time, setTime] = useState(initialTime);
  const at = momentOf(`${date}T${time}`);
  const fits = at.getTime() > Date.now() && at.getTime() < Date.now() + 365 * DAY;
  return (
    <form className="compose-bar" onKeyDown={keepOpen} onSubmit={(event) => { event.preventDefault(); done(at); }}>
      <DateInput aria-label={t("Date")} w={150} required autoFocus value={date} onChange={setDate} />
      <TimeInput aria-label={t("Time|of day")} w={100} required value={time} onChange={setTime} />
      <span>{fits ? timeZone().replaceAll("_", " ") : t("Choose a time within the next year.")}</span>
      <button type="submit" className="shell-button" disabled={!fits}>{t("Schedule send")}</button>
      <button type="button" className="shell-button" onClick={() => done()}>{t("Cancel")}</button>
    </form>
  );
}
