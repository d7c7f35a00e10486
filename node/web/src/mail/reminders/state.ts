// The tabs of a browser share which reminders are snoozed and which were announced. Only ids and times are stored.
import { forgetting } from "../shell/sign-off";
import { signal } from "../shell/signal";
import type { Reminder } from "./alerts";

interface ReminderState { hiddenUntil?: number; isAnnounced?: boolean; expiresAt: number }
type States = Record<string, ReminderState | undefined>;

const KEY = "posthouse-reminders";

function read(): States {
  try {
    return JSON.parse(localStorage.getItem(KEY) ?? "{}") as States;
  } catch {
    return {};
  }
}

export const states = signal(read());
addEventListener("storage", ({ key }) => key === KEY && states.set(read()));

export function setState(reminders: Reminder[], state: Omit<ReminderState, "expiresAt">): void {
  const current = Object.entries(states.get()).filter(([, old]) => old!.expiresAt > Date.now());
  // A snoozed reminder returns for an hour even if its event has ended meanwhile.
  const expiryOf = ({ key, expiresAt }: Reminder): number => Math.max(expiresAt, states.get()[key]?.expiresAt ?? 0, (state.hiddenUntil ?? 0) + 3_600_000);
  states.set(Object.fromEntries([...current, ...reminders.map((reminder) => [reminder.key, { ...state, expiresAt: expiryOf(reminder) }])]));
  try {
    if (!forgetting.signal.aborted) localStorage.setItem(KEY, JSON.stringify(states.get()));
  } catch {
    // Without storage, the state applies to this tab only.
  }
}

/** Is true in exactly one tab, which shows the desktop notifications. */
export const isAnnouncer = signal(!("locks" in navigator));
void navigator.locks?.request(KEY, () => new Promise(() => isAnnouncer.set(true)));
