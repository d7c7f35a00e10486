// The part of the invitation card in which the organiser accepts or declines a proposed time.
import { Button, Group, Text } from "@mantine/core";
import { type ReactElement, useState } from "react";

import { t } from "../../shared/language";
import type { Folder } from "../groupware/folders";
import { Failure, useAction } from "../groupware/parts";
import { moveEvent } from "./changes";
import { addressOf, type CalendarEvent, isOrganiser, show } from "./events";
import { Fact } from "./facts";
import { type Counter, sendProposal } from "./proposals";
import { timesIn } from "./time";
import { whenText } from "./words";

/** Returns the reason why a proposal needs no decision, if there is one. `sender` is the address in the From field. */
function closedReason(counter: Counter, stored: CalendarEvent, sender: string, zone: string): string | undefined {
  const [current, proposed] = [timesIn(stored, zone), timesIn(counter, zone)];
  if (stored.status === "cancelled") return t("This event is cancelled.");
  if (stored.isOrigin === false) return t("Only the organiser can decide on this proposal.");
  const isGuest = Object.values(stored.participants ?? {}).some((one) => addressOf(one.calendarAddress) === sender && !isOrganiser(stored, one));
  if (!isGuest) return t("The sender is not a guest of this event and cannot propose a new time.");
  if (current.from === proposed.from && current.to === proposed.to) return t("The event takes place at the proposed time.");
  // Removing a guest raises the sequence without an update to the others, so a proposal that names the current start is still valid.
  const isOutdated = (counter.sequence ?? 0) < (stored.sequence ?? 0) && Date.parse(counter.originalUtcStart ?? "") !== current.from;
  return isOutdated ? t("This proposal is outdated, because the event has changed since it was sent.") : undefined;
}

interface Props { counter: Counter; stored?: CalendarEvent | null; calendar?: Folder; sender: string; zone: string }

export function ProposalDecision({ counter, stored, calendar, sender, zone }: Props): ReactElement {
  const [isDeclined, setDeclined] = useState(false);
  const action = useAction();
  const comment = counter.comment || Object.values(counter.participants ?? {}).find((one) => addressOf(one.calendarAddress) === sender)?.participationComment;
  const note = comment && <Fact icon="text"><q dir="auto" className="gw-text">{comment.trim()}</q></Fact>;
  if (!stored || !calendar) return <>{note}<Text size="sm" fw={500}>{t("This event is not in your calendar.")}</Text></>;
  const proposed = timesIn(counter, zone);
  const wasDeclined = stored.timeProposals?.some((one) => one.isDeclined && addressOf(one.calendarAddress) === sender && Date.parse(one.utcStart) === proposed.from && Date.parse(one.utcEnd) === proposed.to);
  const reason = isDeclined || wasDeclined ? t("You have declined this proposal.") : closedReason(counter, stored, sender, zone);
  const accept = (): Promise<void> => moveEvent(show(stored, calendar, zone), timesIn(counter, zone), "one", zone);
  const decline = (): Promise<void> => sendProposal("declineProposal", stored, { calendarAddress: `mailto:${sender}` }).then(() => setDeclined(true));
  return (
    <>
      {note}
      <Text size="sm">{t("Current time: {when}", { when: whenText(timesIn(stored, zone)) })}</Text>
      <Failure error={action.error} />
      {reason ? <Text size="sm" fw={500} role="status">{reason}</Text> : (
        <Group gap="xs">
          <Button size="xs" onClick={() => action.run(accept)}>{t("Accept proposal")}</Button>
          <Button size="xs" variant="default" onClick={() => action.run(decline)}>{t("Decline proposal")}</Button>
        </Group>
      )}
    </>
  );
}
