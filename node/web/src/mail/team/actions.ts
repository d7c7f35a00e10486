// Assigns and closes conversations.
import { Problem } from "../../shared/api/client";
import { t } from "../../shared/language";
import { apply, type Target } from "../inbox/actions";
import { type Account, type Email, folderOf, portions } from "../inbox/data/account";
import { catchUp } from "../inbox/data/queue";
import { CLOSED } from "../inbox/team-keywords";
import { statusOf } from "../inbox/team-views";
import { set } from "../jmap/client";
import { complain, notify } from "../notices";

/** The server refuses to change an assignee whom this page has not shown yet. */
export async function assign(
  account: Account,
  emails: Email[],
  assigneeId: string | null,
): Promise<void> {
  const patches = new Map(
    emails.map((email) => {
      const previousAssigneeId = statusOf(account, email).assigneeId ?? null;
      return [email.threadId, { assigneeId, previousAssigneeId }];
    }),
  );
  try {
    for (const portion of portions([...patches], 50)) {
      await set("Conversation", { accountId: account.id, update: Object.fromEntries(portion) });
    }
  } catch (error) {
    if (error instanceof Problem && error.code === "assigneeChanged") {
      const text = t("A colleague has just changed the assignment, so yours was not saved.");
      notify({ text, isError: true });
    } else complain(error);
  }
  await catchUp(account);
}

/** Only the messages that the page knows are closed, so one that has just arrived stays open. */
function wholeConversations(target: Target): Target {
  if (!("emails" in target)) return target;
  const { account } = target;
  const all = target.emails.flatMap((email) => account.around(email));
  const emails = [...new Map(all.map((email) => [email.id, email])).values()];
  return { account, emails: emails.filter((email) => folderOf(email) && !email.keywords.$draft) };
}

export const setClosed = (target: Target, value: boolean): Promise<void> =>
  apply(wholeConversations(target), { keyword: CLOSED, value }, () =>
    value ? t("Marked as closed") : t("Reopened"),
  );
