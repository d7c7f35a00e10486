// Personal contact groups have no address, so their members take their place as recipients and guests.
import { t } from "../../shared/language";
import { ownAccount } from "../jmap/client";
import { orStoredAfter } from "../offline/stalled";
import { addressesOf, BRIEF, type Card, membersOf, nameOfCard } from "./cards";

/** Milliseconds after which the stored contacts are used. */
const STORED_TIMEOUT = 1500;
/** The number of members that a suggestion names. */
const NAMED_MEMBERS = 3;

export interface GroupOffer {
  id: string;
  name: string;
  detail: string;
  /** Each member with the preferred address. */
  members: { name: string; email: string }[];
}

type Lookup = (accountId: string, group: Card) => Promise<Card[]>;

const isPersonalGroup = (card: Card): boolean =>
  card.kind === "group" && addressesOf(card).length === 0;

function lookUp(accountId: string, group: Card): Promise<Card[]> {
  const stored = async (): Promise<Card[] | undefined> => {
    const { storedMembers } = await import("../offline/stored-contacts");
    return (await storedMembers(accountId, group))?.value;
  };
  const request = membersOf(accountId, group, { properties: [...BRIEF.properties, "members"] });
  return orStoredAfter(
    STORED_TIMEOUT,
    request.catch(async (error: unknown) => (await stored()) ?? Promise.reject(error)),
    stored,
  );
}

/** Returns the members of a group and of the personal groups in it. */
export async function flatMembers(
  accountId: string,
  group: Card,
  members: Lookup = lookUp,
): Promise<Card[]> {
  const cards = new Map([[group.id, group]]);
  // A map also iterates over the entries that are added meanwhile, and it visits a group in a cycle only once.
  for (const card of cards.values()) {
    if (card !== group && !isPersonalGroup(card)) continue;
    for (const member of await members(accountId, card))
      if (!cards.has(member.id)) cards.set(member.id, member);
  }
  return [...cards.values()].filter((card) => card !== group && !isPersonalGroup(card));
}

async function offerOf(group: Card, lookup: Lookup): Promise<GroupOffer> {
  const cards = await flatMembers(ownAccount(), group, lookup);
  const members = cards.flatMap((card) =>
    addressesOf(card)
      .slice(0, 1)
      .map((email) => ({ name: nameOfCard(card), email })),
  );
  const names = members
    .slice(0, NAMED_MEMBERS)
    .map(({ name }) => name)
    .join(", ");
  const skipped = cards.length - members.length;
  const detail = [
    t("Group"),
    members.length > NAMED_MEMBERS ? `${names} +${members.length - NAMED_MEMBERS}` : names,
    skipped > 0 && t("{n} without an email address", { n: skipped }),
  ];
  return {
    id: group.id,
    name: nameOfCard(group),
    detail: detail.filter(Boolean).join(" · "),
    members,
  };
}

/** Returns the personal groups among `cards` that can be written to. A group whose members cannot be read is left out. */
export async function groupOffers(cards: Card[], lookup: Lookup = lookUp): Promise<GroupOffer[]> {
  const results = await Promise.allSettled(
    cards.filter(isPersonalGroup).map((group) => offerOf(group, lookup)),
  );
  return results.flatMap((result) =>
    result.status === "fulfilled" && result.value.members.length > 0 ? [result.value] : [],
  );
}
