import { Text, TextInput } from "@mantine/core";
import { type ReactElement, useState } from "react";

import { t } from "../../shared/language";
import { Finder } from "../groupware/finder";
import { Dialog, Form, FormEnd, useAction } from "../groupware/parts";
import type { Keyed } from "../groupware/records";
import { notify } from "../notices";
import { Tool } from "../shell/icon";
import { addressOf, isRoom, nameOf, type Participant, type Shown } from "./events";
import { forwardMeeting } from "./forward";
import { including, people, typedAddresses } from "./guests";

interface Props {
  shown: Shown;
  onClose: () => void;
}

/** Rooms and equipment answer only the organiser, who books them in the editor. */
async function findRecipients(text: string, signal: AbortSignal) {
  return (await people(text, signal)).filter(({ value }) => !value.some(isRoom));
}

export default function ForwardDialog({ shown: { event, title }, onClose }: Props): ReactElement {
  const [recipients, setRecipients] = useState<Keyed<Participant>>({});
  const [comment, setComment] = useState("");
  const action = useAction();
  const isGuest = event.isOrigin === false;
  const isEmpty = Object.keys(recipients).length === 0;
  const remove = (key: string): void => {
    const { [key]: _, ...rest } = recipients;
    setRecipients(rest);
  };
  const send = async (): Promise<void> => {
    if (isEmpty) throw new Error(t("Enter at least one recipient of the meeting."));
    await forwardMeeting(event, Object.values(recipients), comment);
    notify({ text: isGuest ? t("Meeting forwarded.") : t("Invitations sent.") });
    onClose();
  };
  return (
    <Dialog
      title={t("Forward “{name}”", { name: title })}
      changed={!isEmpty || comment !== ""}
      onClose={onClose}
    >
      <Form onSubmit={() => action.run(send)}>
        <Finder
          label={t("To")}
          placeholder={t("Name or address")}
          queryKey={["Principal", "recipients"]}
          find={findRecipients}
          literal={typedAddresses}
          hint={t("Choose a person from the list, or enter a full email address.")}
          onChoose={(chosen) => setRecipients((now) => including(now, chosen.flat()))}
        />
        <ul className="gw-list" hidden={isEmpty}>
          {Object.entries(recipients).map(([key, one]) => (
            <li key={key} className="cal-guest">
              <bdi title={addressOf(one.calendarAddress)}>{nameOf(one)}</bdi>
              <Tool
                icon="close"
                label={t("Remove {name}", { name: nameOf(one) })}
                onClick={() => remove(key)}
              />
            </li>
          ))}
        </ul>
        {isGuest && (
          <TextInput
            label={t("Note to the recipients (optional)")}
            dir="auto"
            maxLength={1000}
            value={comment}
            onChange={({ target }) => setComment(target.value)}
          />
        )}
        <Text size="sm">
          {isGuest
            ? t("The organiser is notified, and decides whether to add the recipients as guests.")
            : t("The recipients are invited as optional guests.")}{" "}
          {(event.baseEventId || event.recurrenceRule) && t("This applies to the whole series.")}
        </Text>
        <FormEnd action={action} label={t("Send")} onCancel={onClose} />
      </Form>
    </Dialog>
  );
}
