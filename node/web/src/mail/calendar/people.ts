// Groups the visible calendars by the person, shared mailbox or room that they belong to.
import { t } from "../../shared/language";
import type { Folder } from "../groupware/folders";
import type { Colleague } from "./colleagues";

export interface Person {
  accountId: string;
  name: string;
  colour?: string;
  /** The calendar for new events, if the user can edit one that is visible. */
  target?: Folder;
}

/**
 * Returns the owners of the visible calendars in their order, followed by the other colleagues
 * whose free/busy times are shown. A colleague's ID is also that of the account.
 */
export function peopleOf(calendars: Folder[], colleagues: Colleague[]): Person[] {
  const people = new Map<string, Person>();
  for (const calendar of calendars.filter(({ isVisible }) => isVisible !== false)) {
    const { accountId, colour } = calendar;
    const name = calendar.isOwn ? t("My calendars") : calendar.owner;
    const person = people.get(accountId) ?? { accountId, name, colour };
    if (calendar.mayWrite) person.target ??= calendar;
    people.set(accountId, person);
  }
  for (const { id, name } of colleagues) {
    if (!people.has(id)) people.set(id, { accountId: id, name });
  }
  return [...people.values()];
}
