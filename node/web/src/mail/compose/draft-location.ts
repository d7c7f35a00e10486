// Chooses the mailbox in which a draft is stored: the one that its sender address belongs to.
import { Problem } from "../../shared/api/client";
import type { Folder } from "../inbox/data/account";
import { ask, call, downloadAddress, type Got, isPassing, ownAccount } from "../jmap/client";
import { accountsWith, type JmapSession } from "../jmap/session";
import type { Draft, Piece } from "./draft";

type FolderRights = Pick<Folder, "role" | "myRights">;

/** Sending moves a draft to Sent, so a user who cannot write there would leave it in Drafts. */
export function mayStoreDrafts(folders: FolderRights[]): boolean {
  const isWritable = (role: string): boolean =>
    folders.some((folder) => folder.role === role && folder.myRights.mayAddItems);
  return isWritable("drafts") && isWritable("sent");
}

/** Returns whether an error shows that the user can no longer write to another mailbox. */
export function hasLostAccess({ accountId }: Draft, error: unknown): boolean {
  const codes = ["accountNotFound", "accountReadOnly", "forbidden", "noFolder"];
  return accountId !== ownAccount() && error instanceof Problem && codes.includes(error.code);
}

/** Lets temporary errors through, so that the caller retries, and treats a refusal as no result. */
export function ignoreRefusal(error: unknown): undefined {
  if (error instanceof Problem && !isPassing(error)) return undefined;
  throw error;
}

/** Returns the shared or delegated mailbox that has this identity. A group has no mailbox. */
export async function accountOfIdentity(
  identityId: string,
  init?: RequestInit,
): Promise<string | undefined> {
  // The cached query for the session would wait for a connection instead of failing.
  const session = (await (await ask("/jmap/session", init)).json()) as JmapSession;
  for (const accountId of accountsWith(session, "submission").slice(1)) {
    const request = { accountId, ids: [identityId], properties: ["id"] };
    const response = await call<Got<unknown>>("Identity/get", request, init).catch(ignoreRefusal);
    if (response?.list.length) return accountId;
  }
  return undefined;
}

export async function chooseDraftAccount(draft: Draft, init: RequestInit): Promise<string> {
  // The server files mail that is sent from the user's own Drafts in the Sent folders of both.
  if (draft.sending) return ownAccount();
  // A private message in another mailbox may be hidden even from the delegate who wrote it.
  const accountId = !draft.isPrivate && (await accountOfIdentity(draft.identityId, init));
  if (!accountId) return ownAccount();
  const request = { accountId, ids: null, properties: ["role", "myRights"] };
  const folders = await call<Got<FolderRights>>("Mailbox/get", request, init).catch(ignoreRefusal);
  return mayStoreDrafts(folders?.list ?? []) ? accountId : ownAccount();
}

/** A blob belongs to one account, so an attachment must be downloaded for use in another. */
export async function downloadPiece(
  accountId: string,
  { blobId, name, type }: Piece,
): Promise<Blob> {
  return (await ask(downloadAddress(accountId, blobId!, name, type))).blob();
}
