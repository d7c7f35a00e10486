// The text of a draft, plain or with formatting and pictures.
import { type RefObject, useRef } from "react";
import type Squire from "squire-rte";

import { t } from "../../shared/language";
import { bytesOf, sourceOf } from "./html";
import { Rich } from "./rich";
import type { Writing } from "./writing";

interface Props { writing: Writing; squire: RefObject<Squire | null>; take: (files: File[], intoText?: boolean) => void; hasFocus: boolean }

export function Body({ writing, squire, take, hasFocus }: Props) {
  const { isPlain, body, sending } = writing.draft;
  /** As the editor wrote it the last time: it tidies what it is given, which is no change. */
  const last = useRef("");
  if (isPlain) {
    return (
      <textarea className="compose-text" aria-label={t("Message")} dir="auto" autoFocus={hasFocus} readOnly={!!sending} defaultValue={body}
        onChange={(event) => writing.change({ body: event.currentTarget.value })}
        onPaste={(event) => event.clipboardData.files.length > 0 && !event.clipboardData.types.includes("text/plain") && take([...event.clipboardData.files])} />
    );
  }
  /** Pictures become pieces, however they have come into the text. */
  const read = (editor: Squire, quietly: boolean) => {
    for (const picture of editor.getRoot().querySelectorAll("img")) {
      const piece = writing.draft.pieces.find(({ cid }) => cid && cid === picture.dataset.cid);
      const [known, bytes] = piece ? [writing.bytes.get(piece.key)] : [undefined, bytesOf(picture.src)];
      if (bytes) picture.dataset.cid = writing.add(bytes, /\.\w{3,4}$/.test(picture.alt) ? picture.alt : bytes.type.replace("/", "."), true, quietly).cid;
      if (known && !picture.src) void sourceOf(known).then((source) => (picture.src = source));
    }
    return editor.getHTML().replace(/(<img\b[^<>]*?) src="data:[^"]*"/g, "$1");
  };
  const ready = (editor: Squire) => {
    squire.current = editor;
    last.current = read(editor, true);
    void writing.note({ body: last.current });
    if (hasFocus) editor.focus();
  };
  const change = (editor: Squire) => {
    const html = read(editor, false);
    if (html !== last.current) writing.change({ body: (last.current = html) });
  };
  return <Rich label={t("Message")} html={body} ready={ready} change={change} take={(files) => take(files, true)} isLocked={!!sending} />;
}
