import { Button, NativeSelect, Textarea, TextInput } from "@mantine/core";
import { useState } from "react";

import { t } from "../../shared/language";
import type { Folder } from "../groupware/folders";
import { FolderChoice } from "../groupware/frame";
import { Dialog, Form, FormEnd, useAction } from "../groupware/parts";
import { attempt, difference, isSame } from "../groupware/records";
import { changeTask, dueOf, dueOn, rankOf, rankText, removeTask, type Task } from "./tasks";

export function TaskEditor({ task, list, lists, zone, onClose }: { task: Task; list: Folder; lists: Folder[]; zone: string; onClose: () => void }) {
  const before = { title: task.title ?? "", description: task.description ?? "", priority: rankOf(task), taskListId: list.id, day: dueOf(task, zone)?.toPlainDate().toString() ?? "" };
  const [draft, setDraft] = useState(before);
  const change = (part: Partial<typeof before>) => setDraft({ ...draft, ...part });
  const action = useAction();
  const save = async () => {
    const { day, ...patch } = difference(before, draft);
    if (!isSame(before, draft)) await changeTask(task, { ...patch, ...(day !== undefined && dueOn(task, draft.day, zone)) }, t("Task saved."));
    onClose();
  };
  return (
    <Dialog title={t("Edit task")} changed={!isSame(before, draft)} onClose={onClose}>
      <Form onSubmit={() => action.run(save)}>
        <TextInput label={t("Title")} dir="auto" data-autofocus value={draft.title} onChange={({ target }) => change({ title: target.value })} />
        <div className="gw-row">
          <TextInput type="date" label={t("Due")} max="9999-12-31" value={draft.day} onChange={({ target }) => change({ day: target.value })} />
          <NativeSelect label={t("Priority")} data={[0, 1, 5, 9].map((rank) => ({ value: String(rank), label: rankText(rank) }))} value={draft.priority}
            onChange={({ target }) => change({ priority: Number(target.value) })} />
        </div>
        <Textarea label={t("Notes")} dir="auto" rows={5} resize="vertical" value={draft.description} onChange={({ target }) => change({ description: target.value })} />
        <FolderChoice label={t("List")} folders={lists} accountId={list.accountId} onChange={({ id }) => change({ taskListId: id })}
          value={lists.find(({ accountId, id }) => accountId === list.accountId && id === draft.taskListId) ?? list} />
        <FormEnd action={action} onCancel={onClose}>
          <Button variant="default" me="auto" onClick={() => { onClose(); attempt(removeTask(task)); }}>{t("Delete")}</Button>
        </FormEnd>
      </Form>
    </Dialog>
  );
}
