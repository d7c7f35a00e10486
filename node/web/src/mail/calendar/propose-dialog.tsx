// The dialog in which a guest proposes a new time.
import { Text } from "@mantine/core";
import { type ReactElement, useState } from "react";

import { t } from "../../shared/language";
import { Dialog, Form, FormEnd, useAction } from "../groupware/parts";
import { notify } from "../notices";
import { Availability } from "./availability";
import { answer } from "./changes";
import type { CalendarEvent } from "./events";
import { NoteField } from "./facts";
import { Moment } from "./moment";
import { sendProposal } from "./proposals";
import { instantOf, isBefore, type Local, timesIn, utcText } from "./time";

interface Props {
  event: CalendarEvent;
  guest: string;
  zone: string;
  /** Adds an event that is not yet in the calendar, and returns it with the user's participant id. */
  store?: () => Promise<[CalendarEvent, string]>;
  onClose: () => void;
}

export default function ProposeDialog({ event, guest, zone, store, onClose }: Props): ReactElement {
  const [current] = useState(() => timesIn(event, zone));
  const [{ start, end }, setTimes] = useState({ start: current.start, end: current.end });
  const [comment, setComment] = useState("");
  const action = useAction();
  const { allDay } = current;
  // The end field of an all-day event shows its last day.
  const lastDay = { days: allDay ? 1 : 0 };
  const isUnanswered = (event.participants?.[guest]?.participationStatus ?? "needs-action") === "needs-action";
  const isUnchanged = start.equals(current.start) && end.equals(current.end);
  const moveTo = (time: Local): void => setTimes({ start: time, end: time.add(start.until(end)) });
  const send = async (): Promise<void> => {
    if (!isBefore(start, end)) throw new Error(t("The end is before the start. Choose a later end."));
    if (isUnchanged) throw new Error(t("Choose a time that differs from the current one."));
    const [stored, participant] = (await store?.()) ?? [event, guest];
    // The member of an invited group becomes a guest in the organiser's event only by responding.
    if (isUnanswered) await answer(stored, participant, "tentative", "one");
    await sendProposal("proposeTime", stored, { utcStart: utcText(instantOf(start, zone)), utcEnd: utcText(instantOf(end, zone)), timeZone: zone, comment });
    notify({ text: t("Proposal sent.") });
    onClose();
  };
  return (
    <Dialog title={t("Propose a new time")} changed={!isUnchanged || comment !== ""} onClose={onClose}>
      <Form onSubmit={() => action.run(send)}>
        <Moment labels={[t("Start"), t("Start time")]} time={start} allDay={allDay} onChange={moveTo} />
        <Moment labels={[t("End"), t("End time")]} time={end.subtract(lastDay)} allDay={allDay} error={!isBefore(start, end)} onChange={(time) => setTimes({ start, end: time.add(lastDay) })} />
        {isBefore(start, end) && <Availability participants={event.participants ?? {}} times={{ start, end, allDay }} zone={zone} stored={store ? undefined : event} onChoose={moveTo} />}
        <NoteField value={comment} onChange={setComment} />
        {isUnanswered && <Text size="sm">{t("Your response will be set to Maybe.")}</Text>}
        <FormEnd action={action} label={t("Send proposal")} onCancel={onClose} />
      </Form>
    </Dialog>
  );
}
