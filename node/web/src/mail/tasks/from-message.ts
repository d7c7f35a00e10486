import { t } from "../../shared/language";
import { keyOf } from "../groupware/folders";
import { changing, destroy, getOne } from "../groupware/records";
import { addressOf } from "../inbox/place";
import { call, type Got, ownAccount } from "../jmap/client";
import { notify } from "../notices";
import { requireConnection } from "../offline/require-connection";
import { history } from "../shell/address";
import { addTask, TASK } from "./tasks";

interface Message { subject: string | null; from: { name: string | null; email: string }[] | null; preview: string; isPrivate: boolean; mailboxIds: Record<string, boolean> }

export async function addTaskForMessage(accountId: string, emailId: string): Promise<void> {
  await requireConnection();
  const [message, { list: lists }] = await Promise.all([
    getOne<Message>("Email", accountId, emailId, { properties: ["subject", "from", "preview", "isPrivate", "mailboxIds"] }),
    call<Got<{ id: string; isDefault?: boolean }>>("TaskList/get", { ids: null }),
  ]);
  const list = lists.find(({ isDefault }) => isDefault) ?? lists[0];
  if (!list) return void notify({ text: t("You have no task list. Create one in Tasks."), isError: true });
  const sender = message.from?.map(({ name, email }) => name || email).join(", ");
  const href = location.origin + addressOf({ accountId, folder: Object.keys(message.mailboxIds)[0], emailId });
  const id = await addTask(ownAccount(), {
    taskListId: list.id, title: message.subject || t("(no subject)"), description: [sender, message.preview].filter(Boolean).join(": "),
    links: { message: { "@type": "Link", href } }, ...(message.isPrivate && { privacy: "private" }),
  });
  notify({
    text: t("Task created."), undo: () => changing(TASK, () => destroy(TASK, ownAccount(), id)),
    action: { label: t("Edit"), run: () => history.push(`/tasks/${keyOf(ownAccount(), list.id)}/${id}`) },
  });
}
