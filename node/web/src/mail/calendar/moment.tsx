import type { ReactElement } from "react";
import { Temporal } from "temporal-polyfill";

import { DateInput, TimeInput } from "../groupware/date-input";
import { type Local, parseDay } from "./time";

/** The fields for a date and a time. `labels` names the two. */
export function Moment({ labels, time, allDay, error, onChange }: { labels: [string, string]; time: Local; allDay: boolean; error?: boolean; onChange: (time: Local) => void }): ReactElement {
  return (
    <div className="gw-row cal-moment">
      <DateInput required label={labels[0]} error={error} value={time.toPlainDate().toString()} onChange={(day) => onChange(parseDay(day)!.toPlainDateTime(time.toPlainTime()))} />
      {!allDay && <TimeInput required aria-label={labels[1]} error={error} value={time.toPlainTime().toString({ smallestUnit: "minute" })}
        onChange={(text) => onChange(time.withPlainTime(Temporal.PlainTime.from(text)))} />}
    </div>
  );
}
