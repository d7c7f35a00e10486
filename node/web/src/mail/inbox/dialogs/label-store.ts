// Saves the names and colours of labels in the mailbox to which they belong.
import { Problem } from "../../../shared/api/client";
import { call, type Got, set } from "../../jmap/client";
import { complain } from "../../notices";
import { type Label, prefer, preferences } from "../../preferences";
import { type Account, accountOf } from "../data/account";
import { loadSharedSettings } from "../data/shared-settings";

type Edit = (labels: Label[]) => Label[];

const MAX_ATTEMPTS = 3;

/** Applies the edit to the stored list, so that it keeps a colleague's simultaneous change. */
async function editShared(accountId: string, edit: Edit, attempt = 1): Promise<void> {
  const stored = await call<Got<{ labels: Label[] }>>("Preferences/get", { accountId, ids: null });
  const update = { singleton: { labels: edit(stored.list[0].labels) } };
  try {
    await set("Preferences", { accountId, ifInState: stored.state, update });
  } catch (error) {
    const isOvertaken = error instanceof Problem && error.code === "stateMismatch";
    if (!isOvertaken || attempt === MAX_ATTEMPTS) throw error;
    await editShared(accountId, edit, attempt + 1);
  }
}

/** Returns whether the change was stored. A mailbox that shares no labels has the user's own. */
export async function editLabels(account: Account, edit: Edit): Promise<boolean> {
  if (account === accountOf() || !account.labels) {
    return prefer({ labels: edit(preferences().labels) });
  }
  try {
    await editShared(account.id, edit);
    await loadSharedSettings(account);
    return true;
  } catch (error) {
    complain(error);
    return false;
  }
}
