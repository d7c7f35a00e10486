// The editors that are open: one in front, the others as tabs beside it.
import "./compose.css";

import { useEffect, useState } from "react";
import { createPortal } from "react-dom";

import { t } from "../../shared/language";
import { complain } from "../notices";
import { Editor } from "./editor";
import { claim, keptBytes, keptDraft, keptIds } from "./keep";
import { newDraft } from "./new-draft";
import { closeEditor, compose, editorIsReady, KEPT, useEditors, type Wish } from "./open";
import { addToOutbox } from "./outbox";
import { OutboxPanel } from "./outbox-panel";
import { usePlacement } from "./placement";
import { Writing, writings } from "./writing";

/** Takes up what a tab has left that is no more. */
async function restore() {
  const ids = await keptIds();
  if (ids.length === 0 && writings.size === 0) localStorage.removeItem(KEPT);
  for (const id of ids.filter((id) => !writings.has(id))) {
    const release = await claim(id);
    const draft = release && (await keptDraft(id));
    if (!draft) {
      release?.();
      continue;
    }
    const pairs = await Promise.all(draft.pieces.map(async ({ key }) => [key, await keptBytes(id, key)] as const));
    const writing = new Writing(draft, new Map(pairs.filter((pair): pair is [string, Blob] => !!pair[1])), release);
    writing.isKept = true;
    addToOutbox(writing);
    if (!draft.end) compose({ kind: "kept", id });
    if (!draft.sending) writing.saveIn(0);
  }
}

const restored = restore().catch(() => undefined);

/** Saves what tabs have left since this one was opened, too. */
export async function saveWhatIsLeft() {
  await restored;
  await restore();
  await Promise.allSettled([...writings.values()].map((writing) => writing.save()));
}

/** The editor of each draft. */
const editors = new Map<Writing, number>();

async function writingFor(wish: Wish): Promise<Writing | undefined> {
  if (wish.kind === "kept") return writings.get(wish.id);
  await restored;
  const isIt = ({ draft }: Writing) => wish.kind === "draft" && draft.emailId === wish.emailId && draft.accountId === wish.accountId;
  const known = [...writings.values()].find(isIt);
  if (known) return known;
  const [draft, bytes] = "emailId" in wish ? await (await import("./begin")).begin(wish) : [await newDraft(wish), new Map<string, Blob>()];
  return new Writing(draft, bytes, await claim(draft.id));
}

function Opening({ id, wish, isInFront, show }: { id: number; wish: Wish; isInFront: boolean; show: (id: number) => void }) {
  const [writing, setWriting] = useState<Writing>();
  const [opener] = useState(document.activeElement);
  // The editor is minimised, because it would cover the next conversation.
  const { container, home, popOut } = usePlacement(wish, () => isInFront && show(0));
  useEffect(() => {
    const opened = (found: Writing | undefined) => {
      const other = found && editors.get(found);
      if (!found || other) closeEditor(id);
      if (other) show(other);
      if (!found || other) return;
      editors.set(found, id);
      if (found.draft.end) void found.note({ end: undefined });
      setWriting(found);
    };
    writingFor(wish).then(opened, (error: unknown) => {
      closeEditor(id);
      complain(error);
    });
  }, [id, wish, show]);
  useEffect(() => writing && editorIsReady(id), [id, writing]);
  const done = () => {
    const hasFocus = document.activeElement === document.body || document.activeElement?.closest(".compose");
    editors.delete(writing!);
    closeEditor(id);
    if (hasFocus) (opener instanceof HTMLElement && opener.isConnected && opener !== document.body ? opener : document.querySelector("main"))?.focus();
  };
  const content = writing
    ? <Editor writing={writing} isInFront={isInFront} popOut={popOut} show={(is) => show(is ? id : 0)} done={done} />
    : <div className="compose-tab" role="status">{t("Opening…")}</div>;
  return <div ref={home} className="compose-place">{createPortal(content, container)}</div>;
}

export default function Desk() {
  const all = useEditors();
  const newest = all.at(-1)?.id ?? 0;
  const [front, setFront] = useState(newest);
  const [seen, setSeen] = useState(newest);
  if (newest > seen) {
    setSeen(newest);
    setFront(newest);
  }
  return <div className="compose-desk"><OutboxPanel />{all.map(({ id, wish }) => <Opening key={id} id={id} wish={wish} isInFront={id === front} show={setFront} />)}</div>;
}
