// Shows the day or the week once for each person, with the hours aligned.
import "./side-by-side.css";

import { type ReactElement, type UIEvent, useMemo, useRef } from "react";

import { t } from "../../shared/language";
import { tinted } from "../groupware/parts";
import { Tool } from "../shell/icon";
import type { Gestures } from "./gestures";
import { Hours, type ViewProps } from "./grids";
import type { Person } from "./people";

/** The least width of a person's column in rem, for one day and for each day of a week. */
const MIN_WIDTH = { day: 8, weekday: 3.25 };

interface Props extends ViewProps {
  people: Person[];
  onAdd: (accountId: string) => void;
}

/** Confines the gestures to one account, for which they also create events. */
function gesturesFor(gestures: Gestures, accountId: string): Gestures {
  const { ghost } = gestures;
  const isHere = (ghost?.shown?.calendar.accountId ?? ghost?.accountId) === accountId;
  return {
    ...gestures,
    ghost: isHere ? ghost : undefined,
    cell: (allDay) => gestures.cell(allDay, accountId),
  };
}

function Pane({ person, onAdd, ...view }: Omit<Props, "people"> & { person: Person }) {
  const { accountId, name, colour = "var(--shell-line)", target } = person;
  const events = useMemo(
    () => view.events.filter(({ calendar }) => calendar.accountId === accountId),
    [view.events, accountId],
  );
  return (
    <div className="cal-pane" role="group" aria-label={name}>
      <div className="cal-pane-title" style={tinted(colour)}>
        <h2 className="gw-cut" dir="auto">
          {name}
        </h2>
        {target && (
          <Tool
            icon="plus"
            label={t("New event in {calendar}", { calendar: target.label })}
            onClick={() => onAdd(accountId)}
          />
        )}
      </div>
      <Hours
        {...view}
        owner={accountId}
        events={events}
        gestures={gesturesFor(view.gestures, accountId)}
      />
    </div>
  );
}

function useSynchronisedScroll(): (event: UIEvent<HTMLElement>) => void {
  // The positions that were set here. Their scroll events must not interrupt the user's scrolling.
  const assigned = useRef(new WeakMap<Element, number>());
  return ({ currentTarget, target }) => {
    const source = target as Element;
    if (!source.matches(".cal-hours") || assigned.current.get(source) === source.scrollTop) return;
    assigned.current.delete(source);
    for (const other of currentTarget.querySelectorAll(".cal-hours")) {
      if (other === source) continue;
      other.scrollTop = source.scrollTop;
      assigned.current.set(other, other.scrollTop);
    }
  };
}

export default function SideBySide({ people, ...view }: Props): ReactElement {
  const onScroll = useSynchronisedScroll();
  const width = Math.max(MIN_WIDTH.day, view.days.length * MIN_WIDTH.weekday);
  return (
    <div
      className="cal-panes"
      style={{ gridAutoColumns: `minmax(${width}rem, 1fr)` }}
      onScrollCapture={onScroll}
    >
      {people.map((person) => (
        <Pane key={person.accountId} person={person} {...view} />
      ))}
    </div>
  );
}
