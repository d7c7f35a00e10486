// What is told about an event, in the calendar and above an invitation.
import "./calendar.css";

import { Button, Group, TextInput } from "@mantine/core";
import type { ComponentProps, ReactElement, ReactNode } from "react";
import { Temporal } from "temporal-polyfill";

import { t } from "../../shared/language";
import { Linked } from "../groupware/parts";
import { Icon } from "../shell/icon";
import { addressOf, type Answer, answerText, bookingWarning, type CalendarEvent, isOrganiser, nameOf, type Participant, placeOf } from "./events";
import { linkPhoneNumbers } from "./join";
import { ruleWords } from "./rule";
import { zoneOfRule } from "./series-zone";
import { knownZone, timesIn } from "./time";
import { hoursText, timeText, whenText } from "./words";
import { zoneText } from "./zones";

export function Fact({ icon, children }: { icon: ComponentProps<typeof Icon>["name"]; children: ReactNode }) {
  return <div className="cal-fact"><Icon name={icon} size={18} /><div>{children}</div></div>;
}

export function WhenAndWhere({ event, series = event, zone }: { event: CalendarEvent; series?: CalendarEvent; zone: string }) {
  const [here, own] = [timesIn(event, zone), knownZone(event.timeZone)];
  const there = own && timesIn(event, own);
  const endZone = own && knownZone(event.endTimeZone);
  const ruleZone = series.recurrenceRule && zoneOfRule(event, zone);
  const places = [placeOf(event), ...Object.values(event.virtualLocations ?? {}).map(({ uri }) => uri)].filter((place) => !!place);
  return (
    <>
      <Fact icon="clock">
        {whenText(here)}
        {there && endZone && <div className="gw-dim">{timeText(there.start)} ({zoneText(own)}) – {timeText(timesIn(event, endZone).end)} ({zoneText(endZone)})</div>}
        {there && !endZone && own !== "Etc/UTC" && !there.start.equals(here.start) && <div className="gw-dim">{hoursText(there)} ({zoneText(own)})</div>}
      </Fact>
      {series.recurrenceRule && <Fact icon="repeat">{ruleWords(series.recurrenceRule, Temporal.PlainDate.from(series.start))}{ruleZone && ` (${zoneText(ruleZone)})`}</Fact>}
      {places.length > 0 && <Fact icon="place">{places.map((place, at) => <Linked key={at} text={place!} renderText={linkPhoneNumbers} />)}</Fact>}
      {bookingWarning(event) && <Fact icon="warning"><b className="cal-conflict">{bookingWarning(event)}</b></Fact>}
    </>
  );
}

export function Standing({ event, one }: { event: Partial<CalendarEvent>; one: Participant }) {
  if (isOrganiser(event, one)) return <span className="cal-standing">{t("organiser")}</span>;
  return <span className="cal-standing" data-answer={one.participationStatus}>{answerText(one.participationStatus)}</span>;
}

export function Guests({ event }: { event: CalendarEvent }) {
  const all = Object.entries(event.participants ?? {}).sort(([, a], [, b]) => Number(isOrganiser(event, b)) - Number(isOrganiser(event, a)));
  if (all.length === 0) return null;
  return (
    <Fact icon="people">
      <ul className="gw-list" aria-label={t("Guests")}>
        {all.map(([key, one]) => (
          <li key={key} className="cal-guest">
            <span>
              <bdi>{nameOf(one)}</bdi> {nameOf(one).toLowerCase() !== addressOf(one.calendarAddress) && <small className="gw-dim">{addressOf(one.calendarAddress)}</small>}
              {one.participationComment && <q dir="auto" className="gw-text gw-dim">{one.participationComment}</q>}
            </span>
            {one.roles?.optional && <small className="gw-dim">{t("optional")}</small>}
            <Standing event={event} one={one} />
          </li>
        ))}
      </ul>
    </Fact>
  );
}

export function NoteField({ value, onChange }: { value: string; onChange: (note: string) => void }): ReactElement {
  const label = t("Note to the organiser (optional)");
  return <TextInput size="xs" w="100%" dir="auto" maxLength={1000} aria-label={label} placeholder={label} value={value} onChange={({ target }) => onChange(target.value)} />;
}

export function Answers({ status, onAnswer }: { status: string | undefined; onAnswer: (answer: Answer) => void }) {
  const answers: [Answer, string, string][] = [["accepted", t("Accept"), t("Accepted|invitation")], ["tentative", t("Maybe"), t("Maybe")], ["declined", t("Decline"), t("Declined|invitation")]];
  return (
    <Group gap="xs" role="group" aria-label={t("Your response")}>
      {answers.map(([answer, label, given]) => (
        <Button key={answer} size="xs" variant="default" className="cal-answer" data-answer={answer} aria-pressed={status === answer} leftSection={status === answer && <Icon name="tasks" size={16} />}
          onClick={() => onAnswer(answer)}>{status === answer ? given : label}</Button>
      ))}
    </Group>
  );
}
