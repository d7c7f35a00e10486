// Loads what the users of another mailbox share: its labels and, in a team inbox, its members.
import { Problem } from "../../../shared/api/client";
import { type Got, isPassing, settled } from "../../jmap/client";
import type { Label } from "../../preferences";
import { type Account, changed } from "./account";

export interface Member {
  id: string;
  name: string;
}

interface SharedSettings {
  labels: Label[];
  members: Member[];
}

export async function loadSharedSettings(account: Account): Promise<void> {
  const names = ["labels", "members"] as const;
  const responses = await settled([
    ["Preferences/get", { accountId: account.id, ids: null }],
    ["TeamInbox/get", { accountId: account.id, ids: null, properties: ["members"] }],
  ]);
  for (const [index, name] of names.entries()) {
    const response = responses[index] as Got<SharedSettings> | Problem;
    if (isPassing(response)) continue;
    // A refusal means that the mailbox has none, or that the user has lost the right to them.
    const value = response instanceof Problem ? undefined : response.list[0][name];
    Object.assign(account, { [name]: value });
  }
  changed();
}
