// Moves messages from Trash back to where they were. This needs a connection, so it is loaded on demand.
import { plural } from "../../shared/language";
import { call } from "../jmap/client";
import { notify } from "../notices";
import { inTurn, movedTo, type Target } from "./actions";
import { type Account, type Folder, portions } from "./data/account";
import { change } from "./data/queue";

/** Groups messages by their origin. If that is unknown or read-only, they go to the inbox. */
async function byOrigin(account: Account, ids: string[]): Promise<Map<string, string[]>> {
  const { origins } = await call<{ origins: Record<string, string | undefined> }>("Email/origins", {
    accountId: account.id,
    ids,
  });
  const inbox = account.folder("inbox")!.id;
  const isWritable = (id: string) => account.folder(id)?.myRights.mayAddItems;
  const groups = new Map<string, string[]>();
  for (const id of ids) {
    const origin = origins[id];
    const folder = origin && isWritable(origin) ? origin : inbox;
    groups.set(folder, [...(groups.get(folder) ?? []), id]);
  }
  return groups;
}

function describe(account: Account, folders: Folder[], count: number): string {
  if (folders.length === 1) return movedTo(folders[0], account)(count);
  return plural(count, "{n} message restored", "{n} messages restored");
}

export async function restore(target: Target): Promise<void> {
  const { account } = target;
  const restored: string[] = [];
  const destinations = new Set<string>();
  await inTurn(target, async (emails) => {
    const all = emails.map(({ id }) => id);
    for (const [folder, ids] of await byOrigin(account, all)) {
      if (!(await change(account, ids, { folder }))) return false;
      restored.push(...ids);
      destinations.add(folder);
    }
    return true;
  });
  if (restored.length === 0) return;
  const trash = { folder: account.folder("trash")!.id };
  const folders = [...destinations].flatMap((id) => account.folder(id) ?? []);
  notify({
    text: describe(account, folders, restored.length),
    undo: () => portions(restored).forEach((ids) => void change(account, ids, trash)),
  });
}
