import { type KeyboardEvent, useEffect, useRef, useState } from "react";

import { t } from "../../shared/language";
import { useCloseSide } from "../groupware/frame";
import { Tool } from "../shell/icon";
import { type Day, daysOf } from "./time";
import { dayText, weekdayName } from "./words";

/** A month to choose a day from: one stop for Tab, and arrows within. */
export function SmallMonth({ day, today, firstDay, onChoose }: { day: Day; today: Day; firstDay: number; onChoose: (day: Day) => void }) {
  const [cursor, setCursor] = useState(day);
  const closeSide = useCloseSide();
  const focused = useRef<HTMLButtonElement>(null);
  const byKey = useRef(false);
  useEffect(() => setCursor(day), [day]);
  useEffect(() => {
    if (byKey.current) focused.current?.focus();
    byKey.current = false;
  }, [cursor]);
  const key = (event: KeyboardEvent) => {
    const forward = document.dir === "rtl" ? -1 : 1;
    const days = { ArrowLeft: -forward, ArrowRight: forward, ArrowUp: -7, ArrowDown: 7 }[event.key];
    if (!days) return;
    event.preventDefault();
    byKey.current = true;
    setCursor(cursor.add({ days }));
  };
  const days = daysOf("month", cursor, firstDay);
  return (
    <div className="cal-small" role="group" aria-label={t("Go to a day")}>
      <div className="cal-small-head">
        <b aria-live="polite">{dayText(cursor, { month: "long", year: "numeric" })}</b>
        <Tool icon="previous" data-repeats label={t("Previous month")} onClick={() => setCursor(cursor.subtract({ months: 1 }))} />
        <Tool icon="next" data-repeats label={t("Next month")} onClick={() => setCursor(cursor.add({ months: 1 }))} />
      </div>
      <div className="cal-small-days" onKeyDown={key}>
        {days.slice(0, 7).map((one) => <span key={one.dayOfWeek} className="gw-dim" aria-hidden>{weekdayName(one.dayOfWeek, "narrow")}</span>)}
        {days.map((one) => (
          <button key={one.toString()} type="button" className="gw-plain cal-number" ref={one.equals(cursor) ? focused : undefined} tabIndex={one.equals(cursor) ? 0 : -1} data-autofocus={one.equals(cursor) || undefined}
            aria-label={dayText(one)} aria-current={one.equals(today) && "date"} aria-pressed={one.equals(day)} data-other={one.month !== cursor.month || undefined}
            onClick={() => { closeSide(); onChoose(one); }}>
            {one.day}
          </button>
        ))}
      </div>
    </div>
  );
}
