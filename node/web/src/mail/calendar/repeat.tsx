import { NativeSelect, Text, TextInput } from "@mantine/core";

import { t } from "../../shared/language";
import { DateInput } from "../groupware/date-input";
import { usePreferences } from "../preferences";
import type { Draft } from "./draft";
import { type Repeat, ruleOf, ruleWords, WEEKDAYS, wayOf, waysOf, wayWords } from "./rule";
import type { Day } from "./time";
import { weekdayName } from "./words";

function Count({ label, value, onChange }: { label: string; value: number; onChange: (value: number) => void }) {
  return <TextInput type="number" label={label} min={1} max={999} required withAsterisk={false} defaultValue={value}
    onChange={({ target }) => target.validity.valid && onChange(target.valueAsNumber)} />;
}

export function RepeatEditor({ repeat, first, canKeep, onChange }: { repeat: Draft["repeat"]; first: Day; canKeep: boolean; onChange: (repeat: Draft["repeat"]) => void }) {
  const { firstDay } = usePreferences();
  const made = typeof repeat === "object" ? repeat : undefined;
  const frequencies = [
    ["", t("Does not repeat")], ["daily", t("Daily")], ["weekly", t("Weekly")], ["monthly", t("Monthly")], ["yearly", t("Yearly")],
    ...(canKeep ? [["kept", t("Custom recurrence")]] : []),
  ];
  const choose = (value: string) => {
    if (value === "" || value === "kept") return onChange(value || undefined);
    const firstDayOfWeek = firstDay === 1 ? undefined : WEEKDAYS[firstDay - 1];
    onChange({ interval: 1, weekdays: [first.dayOfWeek], by: "date", firstDayOfWeek, ...made, frequency: value as Repeat["frequency"] });
  };
  const frequency = (
    <NativeSelect label={t("Repeat")} data={frequencies.map(([value, label]) => ({ value, label }))} value={made?.frequency ?? (repeat as string | undefined) ?? ""}
      onChange={({ target }) => choose(target.value)} />
  );
  const change = (part: Partial<Repeat>) => onChange({ ...made!, ...part });
  const toggle = (weekday: number, { weekdays }: Repeat) => {
    const next = weekdays.includes(weekday) ? weekdays.filter((one) => one !== weekday) : [...weekdays, weekday];
    if (next.length > 0) change({ weekdays: next });
  };
  const ends = [{ value: "never", label: t("Never") }, { value: "until", label: t("On a date") }, { value: "count", label: t("After a number of occurrences") }];
  const end = (how: string) => change({ count: how === "count" ? 10 : undefined, until: how === "until" ? first.add({ months: 3 }).toString() : undefined });
  const units = { daily: t("Every … days"), weekly: t("Every … weeks"), monthly: t("Every … months"), yearly: t("Every … years") };
  return (
    <>
      <div className="gw-row">{frequency}{made && <Count label={units[made.frequency]} value={made.interval} onChange={(interval) => change({ interval })} />}</div>
      {made?.frequency === "weekly" && (
        <div role="group" aria-label={t("Days of the week")} className="cal-toggles">
          {WEEKDAYS.map((_, at) => ((firstDay - 1 + at) % 7) + 1).map((weekday) => (
            <button key={weekday} type="button" className="gw-plain" aria-label={`${weekdayName(weekday, "short")} (${weekdayName(weekday, "long")})`} aria-pressed={made.weekdays.includes(weekday)} onClick={() => toggle(weekday, made)}>
              {weekdayName(weekday, "short")}
            </button>
          ))}
        </div>
      )}
      {made?.frequency === "monthly" && (
        <NativeSelect aria-label={t("Day of the month")} data={waysOf(first).map((value) => ({ value, label: wayWords(value, first) }))} value={wayOf(made, first)}
          onChange={({ target }) => change({ by: target.value as Repeat["by"] })} />
      )}
      {made && (
        <>
          <div className="gw-row">
            <NativeSelect label={t("End of the series")} data={ends} value={made.count ? "count" : made.until ? "until" : "never"} onChange={({ target }) => end(target.value)} />
            {made.count !== undefined && <Count label={t("Number of occurrences")} value={made.count} onChange={(count) => change({ count })} />}
            {!made.count && made.until && (
              <DateInput label={t("Last day")} required min={first.toString()} value={made.until} onChange={(until) => change({ until })} />
            )}
          </div>
          <Text size="xs" c="dimmed" aria-live="polite">{ruleWords(ruleOf(made, first), first)}</Text>
        </>
      )}
    </>
  );
}
