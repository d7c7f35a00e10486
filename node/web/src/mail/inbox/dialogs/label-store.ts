// Saves the names and colours of labels in the mailbox to which they belong.
import { updateStored } from "../../jmap/stored";
import { complain } from "../../notices";
import { editPreference, type Label } from "../../preferences";
import { type Account, accountOf } from "../data/account";
import { loadSharedSettings } from "../data/shared-settings";

type Edit = (labels: Label[]) => Label[];

/** Returns whether the change was stored. A mailbox that shares no labels has the user's own. */
export async function editLabels(account: Account, edit: Edit): Promise<boolean> {
  if (account === accountOf() || !account.labels) {
    return editPreference("labels", edit);
  }
  try {
    await updateStored("Preferences", account.id, "singleton", (stored: { labels: Label[] }) => ({
      labels: edit(stored.labels),
    }));
    await loadSharedSettings(account);
    return true;
  } catch (error) {
    complain(error);
    return false;
  }
}
