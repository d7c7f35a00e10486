// Finds the mailboxes whose templates a draft can use: that of its sender, and the user's own.
import { ownAccount } from "../jmap/client";
import { jmapSession } from "../jmap/session";
import { accountOfIdentity, ignoreRefusal } from "./draft-location";
import { listTemplates, type Template } from "./templates";

export interface TemplateSource {
  accountId: string;
  /** The address of a shared or delegated mailbox. */
  address?: string;
  /** Whether new templates are saved here unless the user chooses otherwise. */
  isDefault: boolean;
  templates: Template[];
}

async function sourceOfSender(identityId: string): Promise<TemplateSource | undefined> {
  const accountId = await accountOfIdentity(identityId);
  if (!accountId) return undefined;
  const templates = await listTemplates(accountId).catch(ignoreRefusal);
  const account = (await jmapSession()).accounts[accountId];
  const isDefault = !!account?.accountCapabilities["urn:posthouse:jmap"]?.isTeamInbox;
  // A delegate may be unable to create the folder, so a manager's is offered only once it is used.
  const isOffered = templates && account && (isDefault || templates.length > 0);
  return isOffered ? { accountId, address: account.name, isDefault, templates } : undefined;
}

export async function templateSources(identityId: string): Promise<TemplateSource[]> {
  const accountId = ownAccount();
  const [shared, templates] = await Promise.all([
    sourceOfSender(identityId),
    listTemplates(accountId),
  ]);
  const own = { accountId, isDefault: !shared?.isDefault, templates };
  return shared ? [shared, own] : [own];
}
