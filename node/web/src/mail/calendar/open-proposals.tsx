// The times that guests have proposed, in the organiser's event.
import { Button, Group } from "@mantine/core";
import type { ReactElement } from "react";

import { t } from "../../shared/language";
import { Failure, useAction } from "../groupware/parts";
import { moveEvent } from "./changes";
import { nameOf, type Shown, type TimeProposal } from "./events";
import { Fact } from "./facts";
import { sendProposal } from "./proposals";
import { localOf, type Times } from "./time";
import { whenText } from "./words";

interface Props {
  shown: Shown;
  zone: string;
}

function OpenProposal({ shown, zone, proposal }: Props & { proposal: TimeProposal }): ReactElement {
  const action = useAction();
  const { calendarAddress, comment, utcStart, utcEnd } = proposal;
  const [start, end] = [utcStart, utcEnd].map((time) => localOf(Date.parse(time), zone));
  const times: Times = { start, end, allDay: shown.allDay };
  const guests = Object.values(shown.event.participants ?? {});
  const guest = guests.find((one) => one.calendarAddress === calendarAddress);
  const name = nameOf(guest ?? { calendarAddress });
  const accept = (): Promise<void> => moveEvent(shown, times, "one", zone);
  const decline = (): Promise<void> =>
    sendProposal("declineProposal", shown.event, { calendarAddress });
  return (
    <Fact icon="clock">
      <div>{t("{name} proposes {when}", { name, when: whenText(times) })}</div>
      {comment && (
        <q dir="auto" className="gw-text gw-dim">
          {comment}
        </q>
      )}
      <Failure error={action.error} />
      {shown.mayMove && (
        <Group gap="xs" mt={4}>
          <Button size="xs" variant="default" onClick={() => action.run(accept)}>
            {t("Accept proposal")}
          </Button>
          <Button size="xs" variant="default" onClick={() => action.run(decline)}>
            {t("Decline proposal")}
          </Button>
        </Group>
      )}
    </Fact>
  );
}

export function OpenProposals(props: Props): ReactElement {
  const open = props.shown.event.timeProposals?.filter((one) => !one.isDeclined) ?? [];
  return (
    <>
      {open.map((one) => (
        <OpenProposal key={one.calendarAddress} {...props} proposal={one} />
      ))}
    </>
  );
}
