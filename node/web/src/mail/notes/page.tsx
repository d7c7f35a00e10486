import "./notes.css";

import { Button, NativeSelect } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type KeyboardEvent, useEffect, useState } from "react";

import { locale, t } from "../../shared/language";
import { type Folder, keyOf, useFolders } from "../groupware/folders";
import { focusSearch, Frame, Search } from "../groupware/frame";
import { Failure, Nothing, usePath } from "../groupware/parts";
import { type Privacy, PrivateBox } from "../groupware/privacy";
import { attempt, changing, create, destroy, findAll, FRESH, hasWords, update, useFresh } from "../groupware/records";
import { ownAccount } from "../jmap/session";
import { notify } from "../notices";
import { timeZone } from "../preferences";
import { queries } from "../queries";
import { Tool } from "../shell/icon";
import { useKeys } from "../shell/keys";
import { holdTyping } from "../shell/typing";
import { copies, forget, NOTE, type Note, saveNow, typed, useUnsaved, type Words, wordsOf } from "./saving";

type Shown = Omit<Note, "id"> & { id?: string };

const PORTION = 200;

const titleOf = ({ title, description }: Shown) => title || description?.trim().split("\n", 1)[0].slice(0, 80) || t("(no title)");

/** Enter in the title leads to the text. */
function goOn(event: KeyboardEvent) {
  if (event.key !== "Enter" || event.nativeEvent.isComposing) return;
  event.preventDefault();
  event.currentTarget.parentElement?.querySelector("textarea")?.focus();
}

/** What it is known as once all that was typed has been sent. */
async function idOf(note: Shown): Promise<string | undefined> {
  await saveNow();
  return note.id ?? (await findAll<Note>(NOTE, note.accountId, { filter: { uid: note.uid } }))[0]?.id;
}

async function remove(note: Shown) {
  const id = await idOf(note);
  forget(note.accountId, note.uid);
  if (id) await changing(NOTE, () => destroy(NOTE, note.accountId, id), (list: Note[]) => list.filter((one) => one.id !== id || one.accountId !== note.accountId));
  if (id || note.title || note.description) notify({ text: t("Note deleted."), undo: () => changing(NOTE, () => create(NOTE, note.accountId, note)) });
}

async function setPrivacy(note: Shown, privacy: Privacy): Promise<void> {
  const { accountId, notebookId, uid } = note;
  const id = await idOf(note);
  await changing(NOTE, async () => {
    if (id) await update(NOTE, accountId, id, { privacy });
    else await create(NOTE, accountId, { "@type": "Note", notebookId, uid, privacy });
  });
}

export default function NotesPage() {
  const [[key, part], go] = usePath("notes");
  const { folders: all, ...folders } = useFolders("Notebook");
  const books = all?.filter((one) => one.mayRead);
  const book = books?.find((one) => one.key === key) ?? books?.[0];
  const { data, error, refetch } = useQuery({
    queryKey: [NOTE, "list", book?.key],
    queryFn: async ({ signal }) => (await findAll<Note>(NOTE, book!.accountId, { filter: { inNotebook: book!.id } }, {}, signal)).map((note) => ({ ...note, accountId: book!.accountId })),
    enabled: !!book, ...FRESH,
  });
  useFresh(NOTE);
  const unsaved = useUnsaved();
  const [text, setText] = useState("");
  const [most, setMost] = useState(PORTION);
  // the address has the id of a stored note, or the uid of one that was made here
  const [fresh, setFresh] = useState<string>();

  const typing = Object.values(unsaved).filter(({ accountId, notebookId }) => keyOf(accountId, notebookId) === book?.key);
  const notes: Shown[] = [
    ...typing.filter(({ uid }) => !data?.some((note) => note.uid === uid)).map(({ accountId, notebookId, uid, id, title, description, privacy }) => ({ accountId, notebookId, uid, id, title, description, privacy })),
    ...[...(data ?? [])].sort((a, b) => Date.parse(b.updated ?? "") - Date.parse(a.updated ?? "") || 0)
      .map((note) => ({ ...note, ...wordsOf(unsaved[keyOf(note.accountId, note.uid)] ?? note) })),
  ];
  const blank = book && part && part === fresh ? { accountId: book.accountId, notebookId: book.id, uid: part } : undefined;
  const note: Shown | undefined = part ? (notes.find(({ id, uid }) => id === part || uid === part) ?? blank) : undefined;
  useEffect(() => {
    const follow = (event: Event) => {
      const [old, uid] = (event as CustomEvent<string[]>).detail;
      if (note?.uid === old) go([book!.key, uid], true);
    };
    copies.addEventListener("copy", follow);
    return () => copies.removeEventListener("copy", follow);
  });

  const add = async () => {
    const uid = crypto.randomUUID();
    const target = book?.mayWrite ? book : books?.find((one) => one.mayWrite);
    const to = target?.key ?? keyOf(ownAccount(), await changing("Notebook", () => create("Notebook", ownAccount(), { name: "Notes" })));
    if (!target) await queries.refetchQueries({ queryKey: ["Notebook"] });
    setFresh(uid);
    setText("");
    go([to, uid]);
  };
  useKeys({ n: books && (() => attempt(add().finally(holdTyping()))), "/": focusSearch });
  const move = async (moved: Shown, to: Folder) => {
    const id = await idOf(moved);
    if (id) await changing(NOTE, () => update(NOTE, to.accountId, id, { notebookId: to.id }));
    go([to.key, id ?? moved.uid], true);
  };

  const found = notes.filter((one) => hasWords(text, one.title, one.description));
  const dates = new Intl.DateTimeFormat(locale, { dateStyle: "medium", timeZone: timeZone() });
  const state = note && unsaved[keyOf(note.accountId, note.uid)];
  const others = books?.filter((one) => one.mayWrite && one.accountId === book?.accountId) ?? [];
  const write = (words: Partial<Words>) => typed(note!, { ...wordsOf(note!), ...words });
  const bar = (
    <>
      {note && <Tool icon="back" className="gw-back" label={t("Back to the list")} onClick={() => go([book!.key])} />}
      <h1><bdi>{book?.label ?? t("Notes")}</bdi></h1>
      <Search label={t("Search notes")} value={text} onChange={setText} />
    </>
  );
  return (
    <Frame type="Notebook" folders={books} choice={{ key: book?.key, choose: (to) => go([to]) }} add={books && { label: t("New note"), run: () => attempt(add()) }} bar={bar}>
      <Failure error={folders.error ?? error} again={folders.error ? folders.refetch : refetch} />
      <div className="gw-panes" data-open={note?.uid}>
        <div className="gw-scroll">
          {(data || books?.length === 0) && found.length === 0 && <Nothing title={text ? t("No notes match your search.") : t("No notes yet")} />}
          <ul className="gw-list" aria-label={t("Notes")}>
            {found.slice(0, most).map((one) => (
              <li key={one.uid}>
                <button type="button" className="gw-plain gw-entry note-entry" aria-current={one.uid === note?.uid} onClick={() => go([book!.key, one.id ?? one.uid])}>
                  <span>
                    <b className="gw-cut"><bdi>{titleOf(one)}</bdi></b>
                    <span className="gw-cut gw-dim">{one.updated && `${dates.format(new Date(one.updated))} · `}<bdi>{one.description?.slice(0, 120)}</bdi></span>
                  </span>
                </button>
              </li>
            ))}
          </ul>
          {found.length > most && <Button m="sm" variant="default" onClick={() => setMost(most + PORTION)}>{t("Show more")}</Button>}
        </div>
        <div>
          {!note || !book ? <Nothing title={t("Select a note.")} /> : (
            <div className="note-sheet">
              <div className="note-tools">
                <span role="status" className="gw-dim">{!book.mayWrite ? t("read only") : state?.error ? t("Not saved yet") : state ? t("Saving…") : note.id && t("Saved")}</span>
                {book.mayWrite && <PrivateBox privacy={note.privacy} onChange={(privacy) => attempt(setPrivacy(note, privacy))} />}
                {book.mayWrite && others.length > 1 && (
                  <NativeSelect size="xs" aria-label={t("Notebook")} value={book.key} data={others.map(({ key, title }) => ({ value: key, label: title }))}
                    onChange={({ target }) => attempt(move(note, others.find(({ key }) => key === target.value)!))} />
                )}
                {book.mayWrite && <Tool icon="trash" label={t("Delete the note")} onClick={() => { go([book.key], true); attempt(remove(note)); }} />}
              </div>
              <Failure error={state?.error && `${state.error} ${t("Your text is kept in this tab until it is saved.")}`} again={saveNow} />
              <input key={fresh} className="note-title" aria-label={t("Title")} placeholder={t("Title")} dir="auto" autoFocus={note === blank} readOnly={!book.mayWrite}
                value={note.title ?? ""} onChange={({ target }) => write({ title: target.value })} onKeyDown={goOn} />
              <textarea className="note-text" aria-label={t("Text of the note")} placeholder={t("Text of the note")} dir="auto" readOnly={!book.mayWrite}
                value={note.description ?? ""} onChange={({ target }) => write({ description: target.value })} />
            </div>
          )}
        </div>
      </div>
    </Frame>
  );
}
