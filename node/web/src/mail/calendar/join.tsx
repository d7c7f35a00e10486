// The controls for joining an online meeting.
import { Button, Group } from "@mantine/core";
import type { ReactElement, ReactNode } from "react";

import { t } from "../../shared/language";
import { dialInNumbers, meetingUrl, splitAtPhoneNumbers, telUri } from "./conference";
import type { CalendarEvent } from "./events";

/** Some invitations list a number for every country. The description links all of them. */
const MAX_NUMBERS = 2;

export function linkPhoneNumbers(text: string): ReactNode {
  return splitAtPhoneNumbers(text).map((part, index) =>
    index % 2 === 1 ? (
      <a key={index} className="gw-link" dir="ltr" href={telUri(part)}>
        {part}
      </a>
    ) : (
      part
    ),
  );
}

export function JoinMeeting({ event }: { event: CalendarEvent }): ReactElement | null {
  const url = meetingUrl(event);
  if (!url || event.status === "cancelled") return null;
  return (
    <div role="group" aria-label={t("Online meeting")}>
      <Group gap="xs">
        <Button component="a" size="xs" href={url.href} target="_blank" rel="noopener noreferrer">
          {t("Join|a meeting")}
        </Button>
        <small className="gw-text">{url.host}</small>
      </Group>
      {dialInNumbers(event)
        .slice(0, MAX_NUMBERS)
        .map((number) => (
          <div key={number} className="cal-dial-in">
            {t("Dial in:")} {linkPhoneNumbers(number)}
          </div>
        ))}
    </div>
  );
}
