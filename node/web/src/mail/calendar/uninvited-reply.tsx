// The part of the invitation card in which the organiser adds someone who has replied without an
// invitation, usually because a guest has forwarded it.
import { Button, Group, Text } from "@mantine/core";
import type { ReactElement } from "react";

import { t } from "../../shared/language";
import { Failure, useAction } from "../groupware/parts";
import { notify } from "../notices";
import { answerText, type CalendarEvent } from "./events";
import { admitGuest } from "./forward";
import { uninvitedSender } from "./forwarded";
import { timesIn } from "./time";

interface Props {
  reply: CalendarEvent;
  stored: CalendarEvent;
  /** The address in the From field. */
  sender: string;
  zone: string;
}

export function UninvitedReply({ reply, stored, sender, zone }: Props): ReactElement {
  const action = useAction();
  const guest = uninvitedSender(reply, stored, sender);
  // The error stays visible if the guest was added, but the response could not be recorded.
  if (!guest) return <Failure error={action.error} />;
  const response = guest.participationStatus;
  const isCurrent = timesIn(reply, zone).from === timesIn(stored, zone).from;
  const admit = async (): Promise<void> => {
    await admitGuest(stored, guest, isCurrent ? response : undefined);
    notify({ text: t("Guest added.") });
  };
  return (
    <>
      <Text size="sm" fw={500}>
        {t("{sender} has responded ({response}), but is not a guest and receives no updates.", {
          sender,
          response: answerText(response),
        })}{" "}
        {!isCurrent && t("The response is for another time.")}
      </Text>
      <Failure error={action.error} />
      {response !== "declined" && (
        <Group>
          <Button size="xs" aria-busy={action.busy} onClick={() => action.run(admit)}>
            {t("Add to the guests")}
          </Button>
        </Group>
      )}
    </>
  );
}
