// The card above an invitation while the calendar cannot be consulted.
import { Button, Group, Text } from "@mantine/core";
import { useRouter } from "@tanstack/react-router";
import { Fragment, type ReactElement } from "react";

import { t } from "../../shared/language";
import type { CalendarEvent } from "./events";
import { WhenAndWhere } from "./facts";
import { JoinMeeting } from "./join";
import { timesIn } from "./time";

interface Props {
  /** At least one event, with valid times. */
  events: CalendarEvent[];
  /** The iTIP method in lower case. */
  method: string | undefined;
  ownerName: string | undefined;
  zone: string;
}

export function OfflineInvitation({ events, method, ownerName, zone }: Props): ReactElement {
  const { history } = useRouter();
  const day = timesIn(events[0], zone).start.toPlainDate();
  const isCancelled = (event: CalendarEvent): boolean =>
    method === "cancel" || event.status === "cancelled";
  return (
    <section className="cal-invitation" aria-label={t("Invitation")}>
      {ownerName && (
        <Text size="sm" fw={500}>
          {t("Received for {name}", { name: ownerName })}
        </Text>
      )}
      {events.map((event, index) => (
        <Fragment key={index}>
          <Text fw={600} dir="auto" className="gw-text">
            {event.title || t("(no title)")}
          </Text>
          {isCancelled(event) && (
            <Text size="sm" fw={500} c="var(--mantine-color-error)">
              {t("This event is cancelled.")}
            </Text>
          )}
          {method === "counter" && (
            <Text size="sm" fw={500}>
              {t("Proposed time:")}
            </Text>
          )}
          <WhenAndWhere event={event} zone={zone} />
          {!isCancelled(event) && method !== "reply" && method !== "counter" && (
            <JoinMeeting event={event} />
          )}
        </Fragment>
      ))}
      <Text size="sm" role="status">
        {t(
          "This is the event as stated in the stored message. You need a connection to see later changes or to respond.",
        )}
      </Text>
      <Group>
        <Button size="xs" variant="default" onClick={() => history.push(`/calendar/day/${day}`)}>
          {t("Show the day")}
        </Button>
      </Group>
    </section>
  );
}
