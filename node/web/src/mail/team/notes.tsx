// The internal notes below a conversation in a team inbox.
import { Textarea } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";
import type { FormEvent, KeyboardEvent, ReactElement, ReactNode } from "react";

import { t } from "../../shared/language";
import type { Account, Email } from "../inbox/data/account";
import { longTime, plain } from "../inbox/words";
import { ownAccount, set } from "../jmap/client";
import { complain, notify } from "../notices";
import { Tool } from "../shell/icon";
import { signal } from "../shell/signal";
import type { Note } from "./colleagues";
import { conversationQuery, refreshConversations } from "./conversation";

/** The server's limit. */
const MAX_LENGTH = 4000;

interface Props {
  account: Account;
  email: Email;
}

/** The unsaved notes by conversation. They remain while the user looks at other mail. */
const unsaved = signal<Record<string, string | undefined>>({});
const keyOf = ({ account, email }: Props): string => `${account.id} ${email.threadId}`;
const setUnsaved = (key: string, text: string | undefined): void =>
  unsaved.set({ ...unsaved.get(), [key]: text });

addEventListener("beforeunload", (event) => {
  if (Object.values(unsaved.get()).some((text) => text?.trim())) event.preventDefault();
});

export function startNote(account: Account, email: Email): void {
  const key = keyOf({ account, email });
  setUnsaved(key, unsaved.get()[key] ?? "");
  // The field exists after the next render.
  requestAnimationFrame(() => document.querySelector<HTMLElement>(".team-notes textarea")?.focus());
}

async function changeNotes(accountId: string, changes: Record<string, unknown>): Promise<void> {
  await set("ConversationNote", { accountId, ...changes });
  await refreshConversations(accountId);
}

const addNote = ({ account, email }: Props, text: string): Promise<void> =>
  changeNotes(account.id, { create: { note: { threadId: email.threadId, text } } });

function NoteForm({ text, ...props }: Props & { text: string }): ReactElement {
  const close = (): void => {
    setUnsaved(keyOf(props), undefined);
    document.querySelector<HTMLElement>(".team-bar button")?.focus({ preventScroll: true });
  };
  const { mutate, isPending } = useMutation({
    mutationFn: () => addNote(props, text),
    networkMode: "always",
    onSuccess: close,
    onError: complain,
  });
  const isReady = !isPending && !!text.trim();
  const submit = (event: FormEvent): void => {
    event.preventDefault();
    if (isReady) mutate();
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) submit(event);
  };
  return (
    <form className="team-note" onSubmit={submit}>
      <Textarea
        label={t("Internal note")}
        description={t("Only the members of this mailbox see it.")}
        dir="auto"
        rows={3}
        maxLength={MAX_LENGTH}
        readOnly={isPending}
        value={text}
        onChange={(event) => setUnsaved(keyOf(props), event.currentTarget.value)}
        onKeyDown={onKeyDown}
      />
      <footer>
        <button type="submit" className="shell-button" disabled={!isReady}>
          {t("Save note")}
        </button>
        <button type="button" className="shell-button" onClick={close}>
          {t("Cancel")}
        </button>
      </footer>
    </form>
  );
}

function NoteView({ note, ...props }: Props & { note: Note }): ReactElement {
  const remove = async (): Promise<void> => {
    await changeNotes(props.account.id, { destroy: [note.id] });
    notify({ text: t("Note deleted."), undo: () => addNote(props, note.text) });
  };
  return (
    <article className="team-note">
      <header>
        <bdi>{t("Internal note by {name}", { name: note.author.name })}</bdi>
        <time dateTime={note.createdAt}>{longTime(note.createdAt)}</time>
        {note.author.id === ownAccount() && (
          <Tool
            icon="trash"
            label={t("Delete note")}
            onClick={() => void remove().catch(complain)}
          />
        )}
      </header>
      <p dir="auto">{plain(note.text)}</p>
    </article>
  );
}

export function Notes(props: Props): ReactNode {
  const { data, error } = useQuery(conversationQuery(props.account.id, props.email.threadId));
  const text = unsaved.use()[keyOf(props)];
  return (
    <div className="team-notes" role="group" aria-label={t("Internal notes")} tabIndex={-1}>
      {error && !data && <p role="status">{t("The internal notes could not be loaded.")}</p>}
      {data?.notes.map((note) => (
        <NoteView key={note.id} note={note} {...props} />
      ))}
      {text !== undefined && <NoteForm text={text} {...props} />}
    </div>
  );
}
