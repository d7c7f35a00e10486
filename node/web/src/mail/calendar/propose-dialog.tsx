// The dialog in which a guest proposes a new time.
import { Text } from "@mantine/core";
import { type ReactElement, useState } from "react";

import { t } from "../../shared/language";
import { Dialog, Form, FormEnd, useAction } from "../groupware/parts";
import { notify } from "../notices";
import { answer } from "./changes";
import type { CalendarEvent } from "./events";
import { NoteField } from "./facts";
import { Moment } from "./moment";
import { sendProposal } from "./proposals";
import { instantOf, isBefore, timesIn, utcText } from "./time";

interface Props { event: CalendarEvent; guest: string; zone: string; onClose: () => void }

export default function ProposeDialog({ event, guest, zone, onClose }: Props): ReactElement {
  const [current] = useState(() => timesIn(event, zone));
  const [{ start, end }, setTimes] = useState({ start: current.start, end: current.end });
  const [comment, setComment] = useState("");
  const action = useAction();
  const { allDay } = current;
  // The end field of an all-day event shows its last day.
  const lastDay = { days: allDay ? 1 : 0 };
  const isUnanswered = event.participants?.[guest]?.participationStatus === "needs-action";
  const isUnchanged = start.equals(current.start) && end.equals(current.end);
  const send = async (): Promise<void> => {
    if (!isBefore(start, end)) throw new Error(t("The end is before the start. Choose a later end."));
    if (isUnchanged) throw new Error(t("Choose a time that differs from the current one."));
    // The member of an invited group becomes a guest in the organiser's event only by responding.
    if (isUnanswered) await answer(event, guest, "tentative", "one");
    await sendProposal("proposeTime", event, { utcStart: utcText(instantOf(start, zone)), utcEnd: utcText(instantOf(end, zone)), timeZone: zone, comment });
    notify({ text: t("Proposal sent.") });
    onClose();
  };
  return (
    <Dialog title={t("Propose a new time")} changed={!isUnchanged || comment !== ""} onClose={onClose}>
      <Form onSubmit={() => action.run(send)}>
        <Moment labels={[t("Start"), t("Start time")]} time={start} allDay={allDay} onChange={(time) => setTimes({ start: time, end: time.add(start.until(end)) })} />
        <Moment labels={[t("End"), t("End time")]} time={end.subtract(lastDay)} allDay={allDay} error={!isBefore(start, end)} onChange={(time) => setTimes({ start, end: time.add(lastDay) })} />
        <NoteField value={comment} onChange={setComment} />
        {isUnanswered && <Text size="sm">{t("Your response will be set to Maybe.")}</Text>}
        <FormEnd action={action} label={t("Send proposal")} onCancel={onClose} />
      </Form>
    </Dialog>
  );
}
