// How an event counts in its owner's free/busy times.
import { t } from "../../shared/language";
import type { CalendarEvent } from "./events";

const STATES = ["free", "workingElsewhere", "tentative", "busy", "outOfOffice"] as const;

export type ShowAs = (typeof STATES)[number];

type Event = Partial<CalendarEvent>;

/** An event that is not stored yet, or that was cached by an earlier release, lacks `showAs`. */
export function showAsOf({ showAs, freeBusyStatus }: Event): ShowAs {
  return showAs ?? (freeBusyStatus === "free" ? "free" : "busy");
}

/** Converts the `busyStatus` of a free/busy period. */
export function showAsOfPeriod(status: string): ShowAs {
  if (status === "unavailable") return "outOfOffice";
  return status === "tentative" ? "tentative" : "busy";
}

export function showAsText(state: ShowAs): string {
  const texts: Record<ShowAs, string> = {
    free: t("Free"),
    workingElsewhere: t("Working elsewhere"),
    tentative: t("Tentative"),
    busy: t("Busy"),
    outOfOffice: t("Out of office|show as"),
  };
  return texts[state];
}

/** Returns the name of the event's state, unless that is the usual one. */
export function showAsNote(event: Event): string | undefined {
  const state = showAsOf(event);
  return state === "busy" ? undefined : showAsText(state);
}

/** Returns the states that can take effect. `response` is the owner's, if the owner is a guest. */
export function showAsChoices(event: Event, response: string | undefined): ShowAs[] {
  if (event.status === "cancelled" || response === "declined") return ["free"];
  const isUnconfirmed = event.status === "tentative" && event.isOrigin === false;
  const isOpen = isUnconfirmed || response === "needs-action" || response === "tentative";
  return STATES.filter((state) => state !== "busy" || !isOpen);
}

/** Returns the properties that give `event` this state. */
export function withShowAs(event: Event, showAs: ShowAs): Event {
  const isFree = showAs === "free" || showAs === "workingElsewhere";
  // Other clients express the tentative state as the event's status, which overrides "busy".
  const isConfirmed = showAs === "busy" && event.status === "tentative";
  return {
    showAs,
    freeBusyStatus: isFree ? "free" : "busy",
    ...(isConfirmed && { status: "confirmed" }),
  };
}
