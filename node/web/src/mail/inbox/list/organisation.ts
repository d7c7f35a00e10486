import type { Address } from "../../compose/open";

/** Common role addresses, including those of RFC 2142. */
const ROLE_ADDRESS =
  /^(abuse|accounts|billing|contact|help|helpdesk|hostmaster|info|marketing|no-?reply|office|orders|postmaster|sales|security|service|support|team|webmaster)$/;

/** Guesses whether a display name is that of an organisation or a team, which has no first name. */
export function isOrganisation({ name, email }: Address): boolean {
  // "Keller, Carla" is a person at any address.
  if (!name || name.includes(",")) return false;
  const [localPart, domain = ""] = email.toLowerCase().split("@");
  const [firstWord] = name.toLowerCase().trim().split(/\s+/);
  return ROLE_ADDRESS.test(localPart) || domain.split(".").slice(0, -1).includes(firstWord);
}
