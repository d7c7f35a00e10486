import { Button, Checkbox, NativeSelect, Textarea, TextInput } from "@mantine/core";
import { useState } from "react";

import { t } from "../../shared/language";
import { RepeatEditor } from "../calendar/repeat";
import { parseDay, today } from "../calendar/time";
import { DateInput, TimeInput } from "../groupware/date-input";
import type { Folder } from "../groupware/folders";
import { FolderChoice } from "../groupware/frame";
import { Dialog, Form, FormEnd, useAction } from "../groupware/parts";
import { PrivateBox } from "../groupware/privacy";
import { attempt, isSame } from "../groupware/records";
import { draftOf, movedReminder, patchOf, type TaskDraft } from "./draft";
import { changeTask, rankText, removeTask, type Task } from "./tasks";

export function TaskEditor({ task, list, lists, zone, onClose }: { task: Task; list: Folder; lists: Folder[]; zone: string; onClose: () => void }) {
  const [before] = useState(() => draftOf(task, zone));
  const [draft, setDraft] = useState(before);
  const change = (part: Partial<TaskDraft>) => setDraft({ ...draft, ...part });
  const action = useAction();
  const save = async () => {
    if (!isSame(before, draft)) await changeTask(task, patchOf(task, before, draft, zone), t("Task saved."));
    onClose();
  };
  const first = parseDay(draft.day) ?? today(zone);
  const [reminderDay, reminderTime] = draft.reminder.split("T");
  // The field is empty for a moment while another date is typed.
  const [lastDay, setLastDay] = useState(before.day);
  const setDay = (day: string): void => {
    // A weekly task on one weekday follows its due date.
    const { repeat } = draft;
    const weekday = parseDay(day)?.dayOfWeek;
    if (day) setLastDay(day);
    change({ day, reminder: movedReminder(draft.reminder, draft.day || lastDay, day), repeat: weekday && typeof repeat === "object" && repeat.weekdays.length === 1 ? { ...repeat, weekdays: [weekday] } : repeat });
  };
  return (
    <Dialog title={t("Edit task")} changed={!isSame(before, draft)} onClose={onClose}>
      <Form onSubmit={() => action.run(save)}>
        <TextInput label={t("Title")} dir="auto" data-autofocus value={draft.title} onChange={({ target }) => change({ title: target.value })} />
        <div className="gw-row cal-top">
          <DateInput label={t("Due")} required={typeof draft.repeat === "object"} value={draft.day} onChange={setDay} />
          <NativeSelect label={t("Priority")} data={[0, 1, 5, 9].map((rank) => ({ value: String(rank), label: rankText(rank) }))} value={draft.priority}
            onChange={({ target }) => change({ priority: Number(target.value) })} />
        </div>
        <RepeatEditor repeat={draft.repeat} first={first} canKeep={before.repeat === "kept"} onChange={(repeat) => change({ repeat, ...(typeof repeat === "object" && { day: first.toString() }) })} />
        {list.maySetReminders && (
          <Checkbox label={list.isOwn ? t("Remind me") : t("Remind the owner")} checked={!!draft.reminder}
            onChange={({ target }) => change({ reminder: target.checked ? movedReminder(before.reminder, before.day, draft.day) || `${first}T09:00` : "" })} />
        )}
        {draft.reminder && (
          <div className="gw-row cal-top">
            <DateInput aria-label={t("Reminder date")} required value={reminderDay} onChange={(day) => change({ reminder: `${day}T${reminderTime}` })} />
            <TimeInput aria-label={t("Reminder time")} required value={reminderTime} onChange={(time) => change({ reminder: `${reminderDay}T${time}` })} />
          </div>
        )}
        <Textarea label={t("Notes")} dir="auto" rows={5} resize="vertical" value={draft.description} onChange={({ target }) => change({ description: target.value })} />
        <PrivateBox privacy={draft.privacy} onChange={(privacy) => change({ privacy })} />
        <FolderChoice label={t("List")} folders={lists} accountId={list.accountId} onChange={({ id }) => change({ taskListId: id })}
          value={lists.find(({ accountId, id }) => accountId === list.accountId && id === draft.taskListId) ?? list} />
        <FormEnd action={action} onCancel={onClose}>
          <Button variant="default" me="auto" onClick={() => { onClose(); attempt(removeTask(task)); }}>{t("Delete")}</Button>
        </FormEnd>
      </Form>
    </Dialog>
  );
}
