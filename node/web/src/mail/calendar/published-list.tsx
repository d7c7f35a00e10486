// The card above a message that publishes several events, such as the flights of a booking.
import { Button, Group, Text } from "@mantine/core";
import { type ReactElement, useState } from "react";

import { plural, t } from "../../shared/language";
import type { Folder } from "../groupware/folders";
import { FolderChoice } from "../groupware/frame";
import { Failure, useAction } from "../groupware/parts";
import { asNew, changing } from "../groupware/records";
import { call, problemOf, type SetAnswer } from "../jmap/client";
import { type CalendarEvent, EVENT } from "./events";
import { WhenAndWhere } from "./facts";

const INITIALLY_SHOWN = 5;
const BATCH_SIZE = 50;

interface Outcome {
  added: number;
  existing: number;
  /** The title of each event that the server refused, with the reason. */
  refused: string[];
}

interface Props {
  events: CalendarEvent[];
  /** The number of further events whose times cannot be read. */
  unreadable: number;
  calendars: Folder[];
  defaultCalendar: Folder | undefined;
  zone: string;
}

const titleOf = (event: CalendarEvent): string => event.title || t("(no title)");

/** Can be repeated after a failure, because the server refuses a second event with the same UID. */
async function addAll(events: CalendarEvent[], { accountId, id }: Folder): Promise<Outcome> {
  const outcome: Outcome = { added: 0, existing: 0, refused: [] };
  for (let first = 0; first < events.length; first += BATCH_SIZE) {
    const batch = events.slice(first, first + BATCH_SIZE);
    const create = Object.fromEntries(
      batch.map((event, index) => [`e${index}`, asNew({ ...event, calendarIds: { [id]: true } })]),
    );
    const { notCreated } = await call<SetAnswer>(`${EVENT}/set`, { accountId, create });
    for (const [index, event] of batch.entries()) {
      const error = notCreated?.[`e${index}`];
      if (!error) outcome.added++;
      else if ("existingId" in error) outcome.existing++;
      else outcome.refused.push(`${titleOf(event)}: ${problemOf(error).message}`);
    }
  }
  return outcome;
}

function outcomeText({ added, existing }: Outcome): string {
  const sentences = [
    added > 0 && plural(added, "{n} event was added.", "{n} events were added."),
    existing > 0 &&
      plural(
        existing,
        "{n} event was already in the calendar.",
        "{n} events were already in the calendar.",
      ),
  ];
  return sentences.filter(Boolean).join(" ");
}

export default function PublishedList({
  events,
  unreadable,
  calendars,
  defaultCalendar,
  zone,
}: Props): ReactElement {
  const [chosen, setChosen] = useState<Folder>();
  const [isExpanded, setExpanded] = useState(false);
  const [outcome, setOutcome] = useState<Outcome>();
  const action = useAction();
  const calendar = chosen ?? defaultCalendar;
  const shown = isExpanded ? events : events.slice(0, INITIALLY_SHOWN);
  const heading = plural(events.length, "{n} event", "{n} events");
  const add = async (target: Folder): Promise<void> => {
    setOutcome(undefined);
    setOutcome(await changing(EVENT, () => addAll(events, target)));
  };
  return (
    <section className="cal-invitation" aria-label={heading}>
      <Text size="sm" className="gw-dim">
        {heading}
      </Text>
      {shown.map((event) => (
        <div key={event.uid}>
          <Text fw={600} dir="auto" className="gw-text">
            {titleOf(event)}
          </Text>
          {event.status === "cancelled" && (
            <Text size="sm" className="cal-conflict">
              {t("This event is cancelled.")}
            </Text>
          )}
          <WhenAndWhere event={event} zone={zone} />
        </div>
      ))}
      {unreadable > 0 && (
        <Text size="sm" className="cal-conflict">
          {plural(
            unreadable,
            "{n} further event has an invalid time and cannot be added.",
            "{n} further events have invalid times and cannot be added.",
          )}
        </Text>
      )}
      <Group gap="xs" align="flex-end">
        {events.length > INITIALLY_SHOWN && (
          <Button
            variant="default"
            aria-expanded={isExpanded}
            onClick={() => setExpanded(!isExpanded)}
          >
            {isExpanded ? t("Collapse") : t("Show all")}
          </Button>
        )}
        {calendar && (
          <FolderChoice
            label={t("Calendar")}
            folders={calendars}
            value={calendar}
            onChange={setChosen}
          />
        )}
        {calendar && events.length > 0 && (
          <Button aria-busy={action.busy} onClick={() => action.run(() => add(calendar))}>
            {t("Add all to the calendar")}
          </Button>
        )}
      </Group>
      <Text size="sm" role="status">
        {outcome && outcomeText(outcome)}
      </Text>
      <Failure error={action.error ?? outcome?.refused.join(" ")} />
    </section>
  );
}
