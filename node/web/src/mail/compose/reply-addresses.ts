// Chooses the sender and the recipients of a reply.
import { call, type Got } from "../jmap/client";
import { distinct, isSame, leadsTo } from "./addresses";
import { sharedAddress } from "./new-draft";
import type { Address } from "./open";
import type { Identity } from "./writers";

interface Original extends Record<"from" | "to" | "cc" | "replyTo", Address[] | null> {
  "header:Delivered-To:asText": string | null;
}

/** Returns the identities of a shared or delegated mailbox, with its primary address first, and none for the user's own mailbox. */
export async function mailboxIdentities(accountId: string, all: Identity[]): Promise<Identity[]> {
  const email = await sharedAddress(accountId);
  const primary = all.find((identity) => email && isSame(identity, { email }));
  if (!primary) return [];
  // Without a connection, only the primary address is known to belong to the mailbox.
  const response = await call<Got<{ id: string }>>("Identity/get", { accountId, ids: null, properties: ["id"] }).catch(() => undefined);
  return [primary, ...all.filter((identity) => response?.list.some(({ id }) => id === identity.id))];
}

/** Returns the identity that received the message, or else the one that wrote it. A draft keeps its author. */
export function chooseIdentity(original: Original, all: Identity[], mailbox: Identity[], isDraft: boolean): Identity {
  const named = (candidates: Identity[], addresses: Address[]) => candidates.find((identity) => addresses.some((address) => leadsTo(address, identity)));
  const recipient = (candidates: Identity[]) =>
    named(candidates, [...(original.to ?? []), ...(original.cc ?? [])]) ?? named(candidates, [{ email: original["header:Delivered-To:asText"] ?? "" }]);
  const from = original.from?.slice(0, 1) ?? [];
  const author = all.find((identity) => from.some((address) => isSame(address, identity) && address.name === identity.name)) ?? named(all, from);
  if (isDraft && author) return author;
  // The open mailbox decides, because a delegate may have the identities of both the author and the recipient.
  if (mailbox.length > 0) return recipient(mailbox) ?? named(mailbox, from) ?? mailbox[0];
  return recipient(all.filter(({ isOwn }) => isOwn)) ?? (author?.isOwn ? author : undefined) ?? recipient(all) ?? all[0];
}

/**
 * Returns the recipients of a reply to all. A plain reply uses only `to`.
 *
 * A reply to the user's own message goes to its recipients. From does not prove authorship: a contact form puts the mailbox's address there, and the
 * customer's in Reply-To.
 */
export function replyRecipients(original: Original, own: Identity[], isInSent: boolean): Record<"to" | "cc", Address[]> {
  const from = original.from ?? [];
  const replyTo = original.replyTo ?? [];
  const recipients = original.to?.length ? original.to : (original.cc ?? []);
  const isOwn = (address: Address) => own.some((identity) => leadsTo(address, identity));
  const isOwnReplyTo = (address: Address) => isOwn(address) || own.some((identity) => identity.replyTo?.some((configured) => isSame(configured, address)));
  const others = (addresses: Address[]) => addresses.filter((address) => !isOwn(address));

  const isOutgoing = (isInSent && !recipients.every(isOwn)) || (from.some(isOwn) && replyTo.every(isOwnReplyTo));
  const senders = replyTo.length > 0 ? replyTo : from;
  const candidates = isOutgoing && recipients.length > 0 ? recipients : senders;
  const to = distinct(candidates.every(isOwn) ? candidates : others(candidates));
  const cc = distinct([...to, ...others([...(original.to ?? []), ...(original.cc ?? [])])]).slice(to.length);
  return { to, cc };
}
