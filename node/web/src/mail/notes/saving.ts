// Notes are saved as one types. Until the server has a text, this tab keeps it, also over a reload where that is allowed, and tries again.
import { useSyncExternalStore } from "react";

import { Problem } from "../../shared/api/client";
import { t } from "../../shared/language";
import { keyOf } from "../groupware/folders";
import type { Privacy } from "../groupware/privacy";
import { changing, create, findAll, update } from "../groupware/records";
import { call, type Got, isPassing } from "../jmap/client";
import { ownAccount } from "../jmap/session";
import { notify } from "../notices";
import { mayKeep } from "../offline/shelf";
import { queries } from "../queries";
import { beforeSignOff, forgetting } from "../shell/sign-off";

export const NOTE = "Note";
const PAUSE = 700;
const AGAIN = 5000;

export interface Words { title: string; description: string }
export interface Note { id: string; uid: string; accountId: string; notebookId: string; title?: string | null; description?: string | null; privacy?: Privacy; updated?: string }

/** What is typed and not yet stored. A note is known by its `uid`, which a new one has before the server knows it. */
export interface Unsaved extends Words {
  accountId: string;
  notebookId: string;
  uid: string;
  id?: string;
  /** A note that is created again, or as a copy, must stay private. */
  privacy?: Privacy;
  /** What the server may have without anybody else having changed it: the text that typing began with, and one whose answer was lost. */
  known: Words[];
  error?: string;
}

const shelf = () => `posthouse-notes-${ownAccount()}`;
export const wordsOf = ({ title, description }: Pick<Note, "title" | "description">): Words => ({ title: title ?? "", description: description ?? "" });
const FIELDS = ["title", "description"] as const;

function restored(): Record<string, Unsaved> {
  try {
    return JSON.parse(sessionStorage.getItem(shelf()) ?? "{}") as Record<string, Unsaved>;
  } catch {
    return {};
  }
}

let unsaved = restored();
let timer: ReturnType<typeof setTimeout> | undefined;
let running: Promise<void> = Promise.resolve();
const listeners = new Set<() => void>();
/** Told when typing goes on in a copy: the old `uid` and the new one. */
export const copies = new EventTarget();

function keep(key: string, note: Unsaved | undefined) {
  const { [key]: _, ...others } = unsaved;
  unsaved = note ? { ...others, [key]: note } : others;
  try {
    if (mayKeep()) sessionStorage.setItem(shelf(), JSON.stringify(unsaved));
  } catch {
    // without room there it is still in memory, and the browser asks before the tab is closed
  }
  listeners.forEach((listener) => listener());
}

function saveIn(delay: number) {
  clearTimeout(timer);
  timer = setTimeout(saveNow, delay);
}

export function saveNow(): Promise<void> {
  return (running = running.then(async () => {
    for (const key of Object.keys(unsaved)) await save(key);
  }));
}

/** `shown`: the note as it was on the screen before this change. */
export function typed(shown: Pick<Note, "accountId" | "notebookId" | "uid" | "title" | "description" | "privacy"> & { id?: string }, words: Words) {
  const { accountId, notebookId, uid, id, privacy } = shown;
  const key = keyOf(accountId, uid);
  keep(key, { ...(unsaved[key] ?? { accountId, notebookId, uid, id, known: [wordsOf(shown)] }), ...words, privacy });
  saveIn(PAUSE);
}

export const forget = (accountId: string, uid: string) => keep(keyOf(accountId, uid), undefined);

/** Says where the text is now, or nothing if an edited field has also been changed elsewhere. */
async function store(note: Unsaved): Promise<string | undefined> {
  const { accountId, notebookId, uid } = note;
  const id = note.id ?? (await findAll<Note>(NOTE, accountId, { filter: { uid } }))[0]?.id;
  const { list: [there], state } = await call<Got<Note>>("Note/get", { accountId, ids: id ? [id] : [] });
  // also if somebody has deleted it meanwhile: what is typed is not lost
  if (!there) return create(NOTE, accountId, { "@type": "Note", notebookId, uid, privacy: note.privacy, ...wordsOf(note) });
  const edited = FIELDS.filter((field) => note.known.some((words) => words[field] !== note[field]));
  const isKnown = (field: keyof Words) => note.known.some((words) => words[field].trim() === wordsOf(there)[field].trim());
  if (!edited.every(isKnown)) return undefined;
  await update(NOTE, accountId, there.id, Object.fromEntries(edited.map((field) => [field, note[field]])), { ifInState: state });
  return there.id;
}

/** Both texts are kept: the other one in the note, this one in a copy. */
function goOnInCopy(key: string) {
  const note = unsaved[key];
  const uid = crypto.randomUUID();
  keep(keyOf(note.accountId, uid), { ...note, uid, id: undefined, known: [], title: t("{title} (your version)", { title: note.title }).trim() });
  copies.dispatchEvent(new CustomEvent("copy", { detail: [note.uid, uid] }));
  keep(key, undefined);
  notify({ text: t("The note was also changed on another device. Both versions have been kept."), seconds: Infinity });
  saveIn(0);
}

async function save(key: string) {
  if (!unsaved[key]) return;
  const words = wordsOf(unsaved[key]);
  const note = { ...unsaved[key], known: [...unsaved[key].known.filter((one) => one.title !== words.title || one.description !== words.description), words] };
  keep(key, { ...note, known: note.known.length > 8 ? [note.known[0], ...note.known.slice(-7)] : note.known });
  try {
    await changing(NOTE, async () => {
      const id = await store(note);
      if (!unsaved[key]) return;
      if (!id) return goOnInCopy(key);
      const lists = { queryKey: [NOTE, "list", keyOf(note.accountId, note.notebookId)] };
      await queries.cancelQueries(lists);
      const saved: Note = { id, uid: note.uid, accountId: note.accountId, notebookId: note.notebookId, privacy: note.privacy, ...words, updated: new Date().toISOString() };
      queries.setQueriesData<Note[]>(lists, (list) => list && [saved, ...list.filter(({ uid }) => uid !== note.uid)]);
      const now = unsaved[key];
      keep(key, now && (now.title !== words.title || now.description !== words.description) ? { ...now, id, known: [words], error: undefined } : undefined);
    });
  } catch (error) {
    // the state is that of the whole mailbox, which a message changes too
    if (error instanceof Problem && error.code === "stateMismatch") return saveIn(PAUSE);
    if (unsaved[key]) keep(key, { ...unsaved[key], error: error instanceof Error ? error.message : String(error) });
    if (isPassing(error)) saveIn(AGAIN);
  }
}

function subscribe(listener: () => void) {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

export const useUnsaved = () => useSyncExternalStore(subscribe, () => unsaved);

const isLeft = () => Object.keys(unsaved).length > 0;
beforeSignOff.add({ finish: saveNow, isLeft });
addEventListener("online", () => void saveNow());
addEventListener("beforeunload", (event) => isLeft() && !forgetting.signal.aborted && event.preventDefault());
document.addEventListener("visibilitychange", () => void saveNow());
saveIn(0);
