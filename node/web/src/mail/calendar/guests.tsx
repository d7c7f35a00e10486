import { Checkbox } from "@mantine/core";
import type { ReactElement } from "react";

import { t } from "../../shared/language";
import { addressesOf, CARD, type Card, nameOfCard } from "../contacts/cards";
import { groupOffers } from "../contacts/group-recipients";
import { Finder, type Found } from "../groupware/finder";
import { findPage, type Keyed, newKey } from "../groupware/records";
import { ownAccount } from "../jmap/session";
import { Tool } from "../shell/icon";
import type { Colleague } from "./colleagues";
import { addressOf, type CalendarEvent, type Identity, isOrganiser, isRoom, nameOf, type Participant } from "./events";
import { Standing } from "./facts";
import { expandGroups } from "./groups";

export interface Principal { id: string; type: string; name: string; email?: string | null; description?: string | null; capacity?: number | null }

const MOST = 8;

function guest(address: string, name?: string, kind?: string): Participant {
  return { "@type": "Participant", calendarAddress: `mailto:${address}`, name, kind, roles: { required: true }, participationStatus: "needs-action", expectReply: true };
}

function offered({ name, email, type, description, capacity }: Principal): Found<Participant[]>[] {
  const kind = ["location", "resource", "group"].find((one) => one === type);
  const details = kind && kind !== "group" ? [capacity && t("Capacity: {capacity}", { capacity }), description].filter(Boolean).join(" · ") : "";
  return email ? [{ key: email.toLowerCase(), name, detail: details || email, value: [guest(email, name, kind)] }] : [];
}

const principals = async (filter: object, signal: AbortSignal) =>
  (await findPage<Principal>("Principal", ownAccount(), { filter, limit: MOST }, {}, signal)).list.flatMap(offered);

export async function people(text: string, signal: AbortSignal) {
  const [colleagues, cards] = await Promise.all([
    principals({ text }, signal),
    findPage<Card>(CARD, ownAccount(), { filter: { text }, limit: MOST }, { properties: ["name", "emails", "kind", "organizations", "members"] }, signal),
  ]);
  const contacts = cards.list.flatMap((card) => addressesOf(card).map((email) => ({ key: email.toLowerCase(), name: nameOfCard(card), detail: email, value: [guest(email, nameOfCard(card))] })));
  const groups = (await groupOffers(cards.list)).map(({ id, name, detail, members }) => ({ key: id, name, detail, value: members.map((one) => guest(one.email, one.name)) }));
  return [...groups, ...colleagues, ...contacts].filter((one, at, all) => all.findIndex(({ key }) => key === one.key) === at).slice(0, MOST);
}

async function rooms(text: string, signal: AbortSignal) {
  return (await Promise.all(["location", "resource"].map((type) => principals({ type, ...(text && { text }) }, signal)))).flat();
}

export const typedAddresses = (text: string) => text.match(/[^\s<>,;:"]+@[^\s<>,;:"@]+\.[^\s<>,;:"@.]+/g)?.map((address) => [guest(address)]) ?? [];

export function ColleagueFinder({ onChoose }: { onChoose: (colleague: Colleague) => void }): ReactElement {
  const find = async (text: string, signal: AbortSignal): Promise<Found<Colleague>[]> => {
    const { list } = await findPage<Principal>("Principal", ownAccount(), { filter: { text }, limit: 2 * MOST }, {}, signal);
    return list.filter(({ type }) => type !== "group" && type !== "other").slice(0, MOST).map(({ id, name, email }) => ({ key: id, name, detail: email ?? undefined, value: { id, name } }));
  };
  return <Finder label={t("Show free/busy times of")} queryKey={["Principal", "colleagues"]} find={find} hint={t("Choose one from the list.")} onChoose={([chosen]) => onChoose(chosen)} />;
}

type Participants = Keyed<Participant>;
interface Props { participants: Participants; meeting: Partial<CalendarEvent>; me?: Identity; onChange: (update: (participants: Participants) => Participants) => void }

/** Adds those who are neither invited yet nor the organiser. */
export function including(participants: Participants, added: Participant[], me?: Identity): Participants {
  const next = { ...participants };
  for (const one of added) {
    if (![me, ...Object.values(next)].some((other) => addressOf(other?.calendarAddress) === addressOf(one.calendarAddress))) next[newKey()] = one;
  }
  return next;
}

function replacingGroups(participants: Participants, groups: Map<string, Card[]>, me?: Identity): Participants {
  const membersOf = (one: Participant): Card[] => groups.get(addressOf(one.calendarAddress)) ?? [];
  const members = Object.values(participants).flatMap(membersOf).map((card) => guest(addressesOf(card)[0], nameOfCard(card), card.kind === "device" ? "resource" : card.kind));
  return including(Object.fromEntries(Object.entries(participants).filter(([, one]) => membersOf(one).length === 0)), members, me);
}

export function GuestEditor({ participants, meeting, me, onChange }: Props) {
  const add = (chosen: Participant[][]) => {
    onChange((now) => including(now, chosen.flat(), me));
    const addresses = chosen.flat().filter((one) => !isRoom(one)).map((one) => addressOf(one.calendarAddress));
    // If the lookup fails, the group is invited under its own address.
    if (addresses.length > 0) expandGroups(addresses).then((groups) => groups.size > 0 && onChange((now) => replacingGroups(now, groups, me)), () => undefined);
  };
  const guests = Object.entries(participants).filter(([, one]) => !isOrganiser(meeting, one));
  const setOptional = (key: string, one: Participant, is: boolean) => {
    const { required: _, optional: __, ...roles } = one.roles ?? {};
    onChange((now) => ({ ...now, [key]: { ...one, roles: { ...roles, [is ? "optional" : "required"]: true } } }));
  };
  return (
    <>
      <div className="gw-row cal-top">
        <Finder label={t("Invite")} placeholder={t("Name or address")} queryKey={["Principal", "guests"]} find={people} literal={typedAddresses}
          hint={t("Choose a person from the list, or enter a full email address.")} onChoose={add} />
        <Finder label={t("Room or equipment")} queryKey={["Principal", "rooms"]} find={rooms} offersAll hint={t("Choose one from the list.")} onChoose={add} />
      </div>
      {guests.length > 0 && (
        <ul className="gw-list" aria-label={t("Guests")}>
          {guests.map(([key, one]) => (
            <li key={key} className="cal-guest">
              <span dir="auto" title={addressOf(one.calendarAddress)}>{nameOf(one)}</span>
              {one.participationStatus !== "needs-action" && <Standing event={meeting} one={one} />}
              {!isRoom(one) && <Checkbox size="xs" label={t("optional")} aria-label={t("{name} is optional", { name: nameOf(one) })} checked={!!one.roles?.optional}
                onChange={({ target }) => setOptional(key, one, target.checked)} />}
              <Tool icon="close" label={t("Remove {name}", { name: nameOf(one) })} onClick={() => onChange(({ [key]: _, ...rest }) => rest)} />
            </li>
          ))}
        </ul>
      )}
    </>
  );
}
