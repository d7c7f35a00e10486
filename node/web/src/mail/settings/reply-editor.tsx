// Edits the out-of-office reply as formatted text.
import "../compose/compose.css";

import { Text } from "@mantine/core";
import { type ReactElement, Suspense, use, useRef } from "react";
import type Squire from "squire-rte";

import type { ReplyFieldProps } from "../../shared/account/sorting";
import { t } from "../../shared/language";
import { cleaned, htmlOf, linesOf, loadSanitiser, outgoing, textOf } from "../compose/html";
import { Rich } from "../compose/rich";
import { notify } from "../notices";

const sanitiser = loadSanitiser();

export function ReplyEditor(props: ReplyFieldProps): ReactElement {
  return (
    <div>
      <Text size="sm" fw={600} mb={2} aria-hidden>{props.label}</Text>
      <div className="compose-signature"><Suspense><Editor {...props} /></Suspense></div>
    </div>
  );
}

function Editor({ label, away, change }: ReplyFieldProps): ReactElement {
  use(sanitiser);
  // The editor reads its content only once. Until the user types, it is recreated if a newer reply arrives from the server.
  const initial = useRef("");
  const isEdited = useRef(false);
  if (!isEdited.current) initial.current = away.html ? htmlOf(cleaned(away.html)) : linesOf(away.text);
  // The editor normalises its initial content, which is not a change.
  const last = useRef("");
  const onChange = (editor: Squire): void => {
    const html = editor.getHTML();
    if (html === last.current) return;
    last.current = html;
    isEdited.current = true;
    const text = textOf(html).trim();
    change({ text, html: text && outgoing(html) });
  };
  return (
    <Rich key={initial.current} isTextOnly label={label} html={initial.current} ready={(editor) => (last.current = editor.getHTML())} change={onChange}
      take={() => notify({ text: t("Images and files cannot be added to an automatic reply."), isError: true })} />
  );
}
