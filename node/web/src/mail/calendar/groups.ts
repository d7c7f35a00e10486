// Resolves the groups of the global address list to their members, whose free/busy times and responses can then be shown.
import { addressesOf, CARD, type Card, membersOf } from "../contacts/cards";
import { findAll } from "../groupware/records";
import { ownAccount } from "../jmap/session";

/** A larger group is invited under its own address. */
const MAX_MEMBERS = 100;
/** The server accepts 100 conditions in one filter. */
const MAX_ADDRESSES = 50;

/** Returns `undefined` if the group is too large or has members that the address list hides, because they would not be invited. */
async function flatten(group: Card): Promise<Card[] | undefined> {
  const cards = new Map([[group.id, group]]);
  // A map also iterates over the entries that are added meanwhile, and it visits a group in a cycle only once.
  for (const card of cards.values()) {
    const count = Object.keys(card.members ?? {}).length;
    if (cards.size - 1 + count > MAX_MEMBERS) return undefined;
    const members = await membersOf(ownAccount(), card, { properties: ["uid", "kind", "name", "emails", "members"] });
    if (members.length < count) return undefined;
    for (const member of members) cards.set(member.id, member);
  }
  const people = [...cards.values()].filter(({ kind }) => kind !== "group");
  return people.length > 0 && people.every((card) => addressesOf(card).length > 0) ? people : undefined;
}

/** Maps those of the lower-case addresses that belong to a group to the group's members. */
export async function expandGroups(addresses: string[]): Promise<Map<string, Card[]>> {
  const anyAddress = { operator: "OR", conditions: addresses.slice(0, MAX_ADDRESSES).map((email) => ({ email })) };
  const groups = await findAll<Card>(CARD, ownAccount(), { filter: { operator: "AND", conditions: [{ inAddressBook: "company", kind: "group" }, anyAddress] } });
  const expanded = new Map<string, Card[]>();
  for (const group of groups) {
    const address = addressesOf(group).map((email) => email.toLowerCase()).find((email) => addresses.includes(email));
    const members = address && (await flatten(group));
    if (members) expanded.set(address, members);
  }
  return expanded;
}
