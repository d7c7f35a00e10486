// Creates folders.
import { set } from "../../jmap/client";
import type { Account, Folder } from "../data/account";
import { loadFolders } from "../data/headers";
import { orderOfNew } from "./order";

export async function createFolder(
  account: Account,
  name: string,
  parent: Folder | undefined,
): Promise<Folder | undefined> {
  const parentId = parent?.id ?? null;
  const sortOrder = orderOfNew(account.folders ?? [], parentId);
  const made = { name, parentId, sortOrder, isSubscribed: true };
  const { created } = await set("Mailbox", { accountId: account.id, create: { made } });
  await loadFolders(account);
  return account.folder(created?.made?.id);
}
