import { Button, Group, Menu, Radio, Stack, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { t } from "../../shared/language";
import { Dialog, Failure, Form, FormEnd, useAction } from "../groupware/parts";
import { FRESH } from "../groupware/records";
import { compose } from "../compose/open";
import { Attachments } from "./attachments";
import { categoriesOf } from "./categories";
import { CategoryList } from "./category-fields";
import { answer, type Scope, seriesOf } from "./changes";
import { Description } from "./description";
import { addressOf, alertText, EVENT, hasGuests, isRoom, type Shown } from "./events";
import { Answers, Fact, Guests, NoteField, WhenAndWhere } from "./facts";
import type { Actions } from "./gestures";
import { JoinMeeting } from "./join";
import { OpenProposals } from "./open-proposals";
import { EventPopover } from "./popover";
import { showAsNote } from "./show-as";
import { moved, stretched, type Times } from "./time";

interface Props { shown: Shown; anchor: DOMRect; zone: string; actions: Actions; onEdit: () => void; onPropose: () => void; onForward: () => void; onCopy?: () => void; onClose: () => void }

/** What dragging does, for who does not drag. */
function moves(shown: Shown): [string, Times][] {
  const [days, minutes] = shown.allDay ? [1, 0] : [0, 30];
  const byMinutes: [string, Times][] = [[t("Half an hour earlier"), moved(shown, 0, -30)], [t("Half an hour later"), moved(shown, 0, 30)]];
  return [
    ...(shown.allDay ? [] : byMinutes),
    [t("A day earlier"), moved(shown, -1, 0)], [t("A day later"), moved(shown, 1, 0)], [t("A week later"), moved(shown, 7, 0)],
    [t("Longer"), stretched(shown, days, minutes, 15)], [t("Shorter"), stretched(shown, -days, -minutes, 15)],
  ];
}

export default function Details({ shown, anchor, zone, actions, onEdit, onPropose, onForward, onCopy, onClose }: Props) {
  const { event, calendar, guest } = shown;
  const series = useQuery({ queryKey: [EVENT, "series", event.accountId, event.baseEventId], queryFn: () => seriesOf(event), enabled: !!event.baseEventId, ...FRESH }).data;
  const [scope, setScope] = useState<Scope>("all");
  const [note, setNote] = useState("");
  const action = useAction();
  const alerts = Object.values(event.alerts ?? {});
  const state = showAsNote(event);
  const others = Object.entries(event.participants ?? {}).filter(([key, one]) => !isRoom(one) && (guest ? key !== guest : !one.roles?.owner));
  const mayForward = shown.mayChange && (!!guest || shown.mayMove) && hasGuests(event) && event.status !== "cancelled" && shown.to > Date.now();
  const write = () => {
    onClose();
    compose({ kind: "new", subject: shown.title, to: others.map(([, one]) => ({ name: one.name, email: addressOf(one.calendarAddress) })) });
  };
  return (
    <EventPopover title={shown.title} anchor={anchor} onClose={onClose}>
      <Stack gap="sm">
        {event.status === "cancelled" && <Text fw={600} c="var(--mantine-color-error)">{t("This event is cancelled.")}</Text>}
        <WhenAndWhere event={event} series={series} zone={zone} />
        <JoinMeeting event={event} />
        <Guests event={event} />
        <OpenProposals shown={shown} zone={zone} />
        {event.description && <Fact icon="text"><Description text={event.description} /></Fact>}
        <Attachments accountId={event.accountId} links={event.links} />
        {alerts.length > 0 && <Fact icon="bell">{alerts.map(alertText).join(", ")}</Fact>}
        {event.keywords && <Fact icon="label"><CategoryList names={categoriesOf(event)} /></Fact>}
        <Fact icon="calendar">
          <bdi>{calendar.label}</bdi>
          {calendar.mayRead && event.privacy === "private" && ` · ${t("Private")}`}{state && ` · ${t("Shown as: {state}", { state })}`}
        </Fact>
        {guest && shown.mayChange && event.status !== "cancelled" && (
          <div className="cal-answering">
            <NoteField value={note} onChange={setNote} />
            <Answers status={event.participants![guest].participationStatus} onAnswer={(status) => action.run(() => answer(event, guest, status, scope, note).then(() => setNote("")))} />
            {event.baseEventId && <Scopes value={scope} offered={["all", "one"]} onChange={setScope} />}
            {!event.recurrenceRule && <Button size="xs" variant="default" onClick={onPropose}>{t("Propose a new time")}</Button>}
          </div>
        )}
        <Failure error={action.error} />
        <Group gap="xs" justify="flex-end">
          {others.length > 0 && <Button size="xs" variant="default" onClick={write}>{t("Email everyone")}</Button>}
          {mayForward && <Button size="xs" variant="default" onClick={onForward}>{t("Forward")}</Button>}
          {onCopy && !shown.isHidden && <Button size="xs" variant="default" onClick={onCopy}>{t("Duplicate")}</Button>}
          {shown.mayMove && (
            <Menu withInitialFocusPlaceholder={false}>
              <Menu.Target><Button size="xs" variant="default">{t("Move|an event")}</Button></Menu.Target>
              <Menu.Dropdown>{moves(shown).map(([label, times]) => <Menu.Item key={label} onClick={() => actions.move(shown, times)}>{label}</Menu.Item>)}</Menu.Dropdown>
            </Menu>
          )}
          {shown.mayChange && <Button size="xs" variant="default" onClick={() => actions.remove(shown)}>{t("Delete")}</Button>}
          {shown.mayChange && <Button size="xs" data-autofocus={!guest || undefined} onClick={onEdit}>{t("Edit")}</Button>}
        </Group>
      </Stack>
    </EventPopover>
  );
}

function Scopes({ value, offered, onChange }: { value: Scope; offered: Scope[]; onChange: (scope: Scope) => void }) {
  const labels = { one: t("This event"), following: t("This and following events"), all: t("All events") };
  return (
    <Radio.Group aria-label={t("Events in the series")} value={value} onChange={(scope) => onChange(scope as Scope)}>
      <Stack gap="xs">{offered.map((scope) => <Radio key={scope} value={scope} label={labels[scope]} data-autofocus={scope === "one" && offered[0] === scope || undefined} />)}</Stack>
    </Radio.Group>
  );
}

/** Asks which dates of a series are meant, and whether others shall really be told of a removal. */
export function Which({ shown, removes, then, onClose }: { shown: Shown; removes?: boolean; then: (scope: Scope) => Promise<unknown>; onClose: () => void }) {
  const [scope, setScope] = useState<Scope>("one");
  const action = useAction();
  const { event } = shown;
  return (
    <Dialog title={removes ? t("Delete “{name}”?", { name: shown.title }) : t("Change “{name}”", { name: shown.title })} onClose={onClose}>
      <Form onSubmit={() => action.run(() => then(scope))}>
        {event.baseEventId && <Scopes value={scope} offered={shown.mayMove ? ["one", "following", "all"] : ["one", "all"]} onChange={setScope} />}
        {removes && event.recurrenceRule && <Text size="sm">{t("All events in the series will be deleted.")}</Text>}
        {removes && hasGuests(event) && event.status !== "cancelled" && (
          <Text size="sm">{shown.mayMove ? t("The guests will receive a cancellation.") : t("The organiser will be notified that you declined.")}</Text>
        )}
        <FormEnd action={action} label={removes ? t("Delete") : t("Continue")} isDanger={removes} onCancel={onClose} />
      </Form>
    </Dialog>
  );
}
