// Stores the events that the stored messages carry, because only the server can parse them.
import { eventIn, invitationKey, type InvitationSource } from "../calendar/parse-invitation";
import { ownAccount } from "../jmap/client";
import { storedAttachments } from "./attachments";
import { skipRefused } from "./fallback";
import { pruneRecords, recordKeys, writeRecord } from "./record-store";
import { shelf } from "./shelf";

async function storedInvitations(): Promise<InvitationSource[]> {
  const inInbox = await (await shelf()).getAll("details");
  const messages = [
    ...inInbox.map((message) => ({ accountId: ownAccount(), message })),
    ...(await storedAttachments()),
  ];
  return messages.flatMap(({ accountId, message }) =>
    message?.invitation ? { accountId, files: message.files, invitation: message.invitation } : [],
  );
}

export async function syncInvitations(): Promise<void> {
  const sources = new Map((await storedInvitations()).map((one) => [invitationKey(one), one]));
  await pruneRecords("invitations/", [...sources.keys()]);
  for (const key of await recordKeys("invitations/")) sources.delete(key);
  for (const [key, source] of sources) {
    const parsed = await eventIn(source).catch(skipRefused);
    if (parsed) await writeRecord(key, parsed);
  }
}
