import "./tasks.css";

import { Button, Checkbox, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type FormEvent, useEffect, useMemo, useRef, useState } from "react";

import { t } from "../../shared/language";
import { type Day, daysBetween, knownZone, type Local, today } from "../calendar/time";
import { dayText, timeText } from "../calendar/words";
import { DateInput } from "../groupware/date-input";
import { type Folder, useFolders } from "../groupware/folders";
import { focusSearch, Frame, Search } from "../groupware/frame";
import { Dialog, Failure, Linked, Nothing, usePath } from "../groupware/parts";
import { isPrivate } from "../groupware/privacy";
import { attempt, findAll, FRESH, hasWords, newUid, useFresh } from "../groupware/records";
import { complain } from "../notices";
import { timeZone } from "../preferences";
import { history } from "../shell/address";
import { Icon, Tool } from "../shell/icon";
import { useKeys } from "../shell/keys";
import { TaskEditor } from "./editor";
import { addTask, inOrder, isDone, messagePathOf, rankOf, rankText, removeTask, TASK, type Task, tick, titleOf } from "./tasks";

/** So many are drawn at a time. */
const PORTION = 200;

function QuickAdd({ list }: { list: Folder }) {
  const [title, setTitle] = useState("");
  const [day, setDay] = useState("");
  // The task that was put back into the field. It may have been stored nevertheless.
  const failed = useRef<{ uid: string; title: string }>(undefined);
  const add = (event: FormEvent) => {
    event.preventDefault();
    if (!title.trim()) return;
    const uid = failed.current && title.includes(failed.current.title) ? failed.current.uid : newUid();
    failed.current = undefined;
    // the field is free for the next one at once, and gets this one back if it is refused
    setTitle("");
    setDay("");
    addTask(list.accountId, { uid, taskListId: list.id, title: title.trim(), ...(day && { due: `${day}T00:00:00`, showWithoutTime: true }) }).catch((error: unknown) => {
      complain(error);
      failed.current = { uid, title: title.trim() };
      setTitle((next) => `${title} ${next}`.trim());
      setDay(day);
    });
  };
  return (
    <form className="task-add" onSubmit={add}>
      <TextInput id="task-title" aria-label={t("New task")} placeholder={t("New task")} dir="auto" autoComplete="off" leftSection={<Icon name="plus" size={16} />}
        value={title} onChange={({ target }) => { setTitle(target.value); if (target.value.length <= 1) failed.current = undefined; }} />
      <DateInput aria-label={t("Due")} placeholder={t("Due")} value={day} onChange={setDay} />
      <Button type="submit">{t("Add")}</Button>
    </form>
  );
}

function Due({ task, due, now }: { task: Task; due: Local; now: Day }) {
  const days = daysBetween(now, due.toPlainDate());
  const day = days === 0 ? t("Today") : days === 1 ? t("Tomorrow") : dayText(due, { weekday: "short", day: "numeric", month: "short", year: due.year === now.year ? undefined : "numeric" });
  return <span className="task-due" data-late={(days < 0 && !isDone(task)) || undefined}>{day}{!task.showWithoutTime && `, ${timeText(due)}`}</span>;
}

/** A row that goes hands the focus to its neighbour. */
function passFocus(control: HTMLElement) {
  const row = control.closest("li")!;
  ((row.nextElementSibling ?? row.previousElementSibling)?.querySelector("input") ?? row.closest<HTMLElement>(".gw-scroll"))?.focus();
}

export default function TasksPage() {
  const [[key, linkedId], go] = usePath("tasks");
  const zone = knownZone(timeZone()) ?? "UTC";
  const { folders: lists, ...folders } = useFolders("TaskList");
  const readable = lists?.filter((one) => one.mayRead);
  const list = readable?.find((one) => one.key === key) ?? readable?.[0];
  const { data, error, refetch } = useQuery({
    queryKey: [TASK, "list", list?.key],
    queryFn: async ({ signal }) => (await findAll<Task>(TASK, list!.accountId, { filter: { inTaskList: list!.id } }, {}, signal)).map((task) => ({ ...task, accountId: list!.accountId })),
    enabled: !!list, ...FRESH,
  });
  useFresh(TASK);
  const [text, setText] = useState("");
  const [open, setOpen] = useState<Task>();
  const linked = data?.find(({ id }) => id === linkedId);
  useEffect(() => {
    if (!linked) return;
    setOpen(linked);
    go([key!], true);
  }, [linked]);
  const [showsDone, setShowsDone] = useState(false);
  const [most, setMost] = useState(PORTION);
  useKeys({ n: () => document.getElementById("task-title")?.focus(), "/": focusSearch });

  const now = today(zone);
  const sorted = useMemo(() => inOrder(data?.filter((task) => task.taskListId === list?.id) ?? [], zone), [data, list?.id, zone]);
  const found = sorted.filter(({ task }) => hasWords(text, task.title, task.description));
  const [pending, done] = [found.filter(({ task }) => !isDone(task)), found.filter(({ task }) => isDone(task)).reverse()];
  const when = (due?: Local) => (due ? Math.sign(daysBetween(now, due.toPlainDate())) + 1 : 3);
  const groups = [t("Overdue"), t("Today"), t("Later"), t("No due date")].map((name, place) => ({ name, rows: pending.slice(0, most).filter(({ due }) => when(due) === place) }));
  const rows = (name: string, some: typeof found) => (
    <ul className="gw-list" aria-label={name}>
      {some.map(({ task, due }) => (
        <li key={task.id} className="task-row" data-done={isDone(task) || undefined}>
          <Checkbox radius="xl" size="md" aria-label={t("Done: {title}", { title: titleOf(task) })} checked={isDone(task)} disabled={!list?.mayWrite}
            onChange={({ target }) => { passFocus(target); attempt(tick(task, zone)); }} />
          <button type="button" className="gw-plain" onClick={() => setOpen(task)}>
            <span className="task-title"><bdi>{titleOf(task)}</bdi></span>
            {task.description && <span className="gw-cut gw-dim"><bdi>{task.description.slice(0, 200)}</bdi></span>}
          </button>
          {messagePathOf(task) && <Tool icon="mail" label={t("Open the message")} onClick={() => history.push(messagePathOf(task)!)} />}
          {isPrivate(task.privacy) && <span role="img" className="task-mark" aria-label={t("Private")}><Icon name="lock" size={16} /></span>}
          {task.recurrenceRule && <span role="img" className="task-mark" aria-label={t("Repeats")}><Icon name="repeat" size={16} /></span>}
          {task.alerts && <span role="img" className="task-mark" aria-label={t("Has a reminder")}><Icon name="bell" size={16} /></span>}
          {rankOf(task) > 0 && <span className="task-rank" data-rank={rankOf(task)}><span className="unseen">{t("Priority")} </span>{rankText(rankOf(task))}</span>}
          {due && <Due task={task} due={due} now={now} />}
          {list?.mayWrite && <Tool icon="trash" label={t("Delete {name}", { name: titleOf(task) })} onClick={({ currentTarget }) => { passFocus(currentTarget); attempt(removeTask(task)); }} />}
        </li>
      ))}
    </ul>
  );
  const close = () => setOpen(undefined);
  return (
    <Frame type="TaskList" folders={readable} choice={{ key: list?.key, choose: (to) => go([to]) }}
      bar={<><h1><bdi>{list?.label ?? t("Tasks")}</bdi></h1><Search label={t("Search tasks")} value={text} onChange={setText} /></>}>
      <Failure error={folders.error ?? error} again={folders.error ? folders.refetch : refetch} />
      <div className="gw-scroll" tabIndex={-1}>
        <div className="task-sheet">
          {list?.mayWrite && <QuickAdd list={list} />}
          {data && pending.length === 0 && <Nothing title={text ? t("No open tasks match your search.") : t("Nothing to do")} />}
          {groups.map(({ name, rows: some }) => some.length > 0 && <section key={name}><h2>{name}</h2>{rows(name, some)}</section>)}
          {done.length > 0 && (
            <section>
              <h2>
                <button type="button" className="gw-plain" aria-expanded={showsDone} onClick={() => setShowsDone(!showsDone)}>
                  {t("Done ({n})", { n: done.length })} <Icon name={showsDone ? "up" : "down"} size={16} />
                </button>
              </h2>
              {showsDone && rows(t("Done ({n})", { n: done.length }), done.slice(0, most))}
            </section>
          )}
          {Math.max(pending.length, showsDone ? done.length : 0) > most && <Button mt="sm" variant="default" onClick={() => setMost(most + PORTION)}>{t("Show more")}</Button>}
        </div>
      </div>
      {open && list && (list.mayWrite
        ? <TaskEditor task={open} list={list} lists={lists ?? []} zone={zone} onClose={close} />
        : <Dialog title={titleOf(open)} onClose={close}><Linked text={open.description ?? ""} /></Dialog>)}
    </Frame>
  );
}
