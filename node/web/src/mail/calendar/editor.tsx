import { Checkbox, NativeSelect, Text, Textarea, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { t } from "../../shared/language";
import type { Folder } from "../groupware/folders";
import { FolderChoice } from "../groupware/frame";
import { Dialog, Failure, Form, FormEnd, useAction } from "../groupware/parts";
import { isSame, newKey, newUid } from "../groupware/records";
import { queries } from "../queries";
import { Tool } from "../shell/icon";
import { AttachmentEditor } from "./attachments";
import { CategoryEditor } from "./category-fields";
import { addEvent, changeEvent } from "./changes";
import { changesOf, type Draft, draftOf, type Editing, inviting, startingAt, timesOf, timingToSave, withOrganiser } from "./draft";
import { localEnd, withZones } from "./end-zone";
import { alertAt, alertText, defaultAlerts, guestIn, hasGuests, identitiesOf } from "./events";
import { Availability } from "./availability";
import { GuestEditor } from "./guests";
import { Moment } from "./moment";
import { RepeatEditor } from "./repeat";
import { type ShowAs, showAsChoices, showAsText } from "./show-as";
import { isBefore, knownZone } from "./time";
import { canTransfer, transferEvent, transferRefusal } from "./transfer";
import { REMINDER_OFFSETS, reminderText } from "./words";
import { ZoneSelect } from "./zone-select";

function Reminders({ alerts, onChange }: { alerts: Draft["alerts"]; onChange: (alerts: Draft["alerts"]) => void }) {
  const add = (offset: string) => {
    if (offset) onChange({ ...alerts, [newKey()]: alertAt(offset) });
  };
  const taken = Object.values(alerts).map(alertText);
  const offered = REMINDER_OFFSETS.map((value) => ({ value, label: reminderText(value) })).filter(({ label }) => !taken.includes(label));
  return (
    <div>
      <NativeSelect label={t("Reminders")} value="" data={[{ value: "", label: t("Add a reminder") }, ...offered]} onChange={(event) => add(event.target.value)} />
      <ul className="gw-list">
        {Object.entries(alerts).map(([key, alert]) => (
          <li key={key} className="cal-guest">
            <span>{alertText(alert)}</span>
            <Tool icon="close" label={t("Remove {name}", { name: alertText(alert) })} onClick={() => { const { [key]: _, ...rest } = alerts; onChange(rest); }} />
          </li>
        ))}
      </ul>
    </div>
  );
}

export default function Editor({ editing, calendars, zone, onClose }: { editing: Editing; calendars: Folder[]; zone: string; onClose: () => void }) {
  const { event, subject } = editing;
  const [before] = useState(() => draftOf(editing, zone));
  const [draft, setDraft] = useState(before);
  const change = (part: Partial<Draft>) => setDraft((now) => ({ ...now, ...part }));
  // a second Save after a lost answer finds the event of the first
  const [uid] = useState(newUid);
  const action = useAction();
  const uploading = useAction();
  const { accountId } = draft.calendar;
  const usual = <T extends { isDefault?: boolean }>(all: T[] = []) => all.find((one) => one.isDefault) ?? all[0];
  const identities = useQuery(identitiesOf(accountId)).data;
  const me = usual(identities);
  const meeting = withOrganiser(draft.participants, event, me);

  const [isGuest, isOneDate] = [event.isOrigin === false, !!event.baseEventId];
  const isTransfer = !!subject && accountId !== subject.event.accountId;
  const refusal = isTransfer && !canTransfer(subject) && transferRefusal(subject.event);
  const times = timesOf(draft);
  const isBackwards = isBefore(times.end, times.start) || (draft.allDay && times.end.equals(times.start));
  const timing = timingToSave(draft, before, editing, zone);
  const save = async () => {
    if (isBackwards) throw new Error(t("The end is before the start. Choose a later end."));
    if (typeof draft.repeat === "object" && !draft.repeat.count && draft.repeat.until && draft.repeat.until < draft.start.toPlainDate().toString()) {
      throw new Error(t("The series ends before it starts. Choose a later last day."));
    }
    if (uploading.busy) throw new Error(t("Wait until the files have been uploaded."));
    const organiser = hasGuests(meeting) ? usual(await queries.ensureQueryData(identitiesOf(accountId))) : me;
    const changes = { ...changesOf(draft, subject && before, event, zone, organiser), ...timing };
    await (isTransfer ? transferEvent(subject.event, changes, draft.calendar) : subject ? changeEvent(subject, changes) : addEvent(accountId, { ...changes, uid }));
    onClose();
  };
  const hasDefaultAlerts = !subject && isSame(draft.alerts, defaultAlerts(draft.calendar, draft.allDay));
  const alertsFor = (calendar: Folder, allDay: boolean): Draft["alerts"] => (hasDefaultAlerts ? defaultAlerts(calendar, allDay) : draft.alerts);
  const hasDefaultShowAs = !subject && draft.showAs === (draft.allDay ? "free" : "busy");
  const guest = subject && guestIn(subject.event, identities);
  const states = showAsChoices(event, guest && event.participants?.[guest]?.participationStatus);
  const setAllDay = (allDay: boolean): void => change({ allDay, ...withZones(draft, { endZone: null }), alerts: alertsFor(draft.calendar, allDay), ...(hasDefaultShowAs && { showAs: allDay ? "free" : "busy" }) });
  const setCalendar = (calendar: Folder): void => change({ calendar, alerts: alertsFor(calendar, draft.allDay) });
  const title = !subject ? t("New event") : isOneDate ? t("Edit this event") : subject.before ? t("Edit this and following events") : event.recurrenceRule ? t("Edit all events") : t("Edit event");
  return (
    <Dialog title={title} size={isGuest ? "md" : "60rem"} changed={draft !== before} onClose={onClose}>
      <Form onSubmit={() => action.run(save)}>
        <div className="cal-editor">
          <div className="gw-form">
            {isGuest ? <Text size="sm">{t("Only the organiser can change the time, location and guests. Your changes here are visible only to you.")}</Text> : (
              <>
                <TextInput label={t("Title")} dir="auto" data-autofocus value={draft.title} onChange={({ target }) => change({ title: target.value })} />
                <Moment labels={[t("Start"), t("Start time")]} time={draft.start} allDay={draft.allDay} onChange={(start) => setDraft(startingAt(draft, start))} />
                <Moment labels={[t("End"), t("End time")]} time={draft.allDay ? draft.end : localEnd(draft)} allDay={draft.allDay} error={isBackwards}
                  onChange={(end) => change(draft.allDay ? { end } : withZones(draft, { end }))} />
                <Checkbox label={t("All day")} checked={draft.allDay} disabled={isOneDate} onChange={({ target }) => setAllDay(target.checked)} />
                {!draft.allDay && (
                  <div className="gw-row">
                    <ZoneSelect label={t("Time zone")} emptyLabel={before.zone ? undefined : t("Floating (local time)")} value={draft.zone ?? ""} onChange={(name) => change(withZones(draft, { zone: name || null }))} />
                    {draft.zone && <ZoneSelect label={t("Time zone of the end")} emptyLabel={t("Same as the start")} value={draft.endZone ?? ""} onChange={(name) => change(withZones(draft, { endZone: name || null }))} />}
                  </div>
                )}
                {!isOneDate && <RepeatEditor repeat={draft.repeat} first={draft.start.toPlainDate()} canKeep={before.repeat === "kept"} onChange={(repeat) => change({ repeat })} />}
                {event.recurrenceOverrides && (draft.repeat !== before.repeat || !draft.start.toPlainDate().equals(before.start.toPlainDate())) && (
                  <Text size="xs" c="dimmed">{t("If you change the days of the series, changes to single events may be lost.")}</Text>
                )}
                <TextInput label={t("Location")} dir="auto" value={draft.place} onChange={({ target }) => change({ place: target.value })} />
                <Textarea label={t("Description")} dir="auto" rows={3} resize="vertical" value={draft.description} onChange={({ target }) => change({ description: target.value })} />
                <AttachmentEditor links={draft.links} uploading={uploading} onChange={(update) => setDraft((now) => ({ ...now, links: update(now.links) }))} />
              </>
            )}
          </div>
          <div className="gw-form">
            {!isGuest && <GuestEditor meeting={meeting} me={me} onChange={(update) => setDraft((now) => inviting(now, update(now.participants)))} participants={draft.participants} />}
            {!isGuest && hasGuests(meeting) && !isBackwards && (
              <Availability participants={meeting.participants!} times={times} zone={knownZone(draft.zone) ?? zone} stored={subject?.event}
                series={draft.repeat ? { ...changesOf(draft, undefined, event, zone), ...(timing ?? { start: event.start, duration: event.duration }) } : undefined}
                onChoose={(start) => setDraft(startingAt(draft, start))} />
            )}
            {draft.calendar.maySetReminders && <Reminders alerts={draft.alerts} onChange={(alerts) => change({ alerts })} />}
            <CategoryEditor accountId={accountId} names={draft.categories} onChange={(categories) => change({ categories })} />
            {!isOneDate && <FolderChoice label={t("Calendar")} folders={calendars} accountId={subject?.before ? accountId : undefined} value={draft.calendar} onChange={setCalendar} />}
            {refusal && !action.error && <Failure error={refusal} />}
            {isTransfer && !refusal && (
              <Text size="xs" c="dimmed">
                {t("The event moves to another account. Details that only other clients show are lost.")} {!draft.calendar.maySetReminders && t("Its reminders are removed.")}
                {draft.isPrivate && !draft.calendar.isOwn && ` ${t("Because it is private, you may no longer be able to read or change it.")}`}
              </Text>
            )}
            <NativeSelect label={t("Show as")} value={draft.showAs} data={states.map((value) => ({ value, label: showAsText(value) }))} onChange={({ target }) => change({ showAs: target.value as ShowAs })} />
            {!isOneDate && <Checkbox label={t("Private")} checked={draft.isPrivate} onChange={({ target }) => change({ isPrivate: target.checked })} />}
          </div>
        </div>
        <FormEnd action={action} label={!isGuest && hasGuests(meeting) ? t("Save and send") : undefined} onCancel={onClose} />
      </Form>
    </Dialog>
  );
}
