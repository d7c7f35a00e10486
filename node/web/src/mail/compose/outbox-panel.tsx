// The tab at the bottom of the window that lists the messages in the Outbox.
import { type ReactElement, useSyncExternalStore } from "react";

import { t } from "../../shared/language";
import { FIELDS } from "./draft";
import { compose } from "./open";
import { outbox, removeFromOutbox } from "./outbox";
import type { Writing } from "./writing";

function reopen(writing: Writing): void {
  void writing.note({ sending: undefined }).then(() => writing.saveIn(0));
  removeFromOutbox(writing);
  compose({ kind: "kept", id: writing.draft.id });
}

function OutboxItem({ writing }: { writing: Writing }): ReactElement {
  useSyncExternalStore(writing.subscribe, () => writing.shown);
  const { draft } = writing;
  const subject = draft.subject.trim() || t("(no subject)");
  const recipients = FIELDS.flatMap((field) => draft[field]).map(({ email }) => email);
  // A submitted message may have been sent, so it cannot be changed until the outcome is known.
  return (
    <li>
      <div>
        <b dir="auto">{subject}</b>
        <small>{recipients.join(", ")}</small>
      </div>
      {draft.sending?.submitted ? (
        <small>{t("Sending…")}</small>
      ) : (
        <button
          type="button"
          className="shell-button"
          aria-description={subject}
          onClick={() => reopen(writing)}
        >
          {t("Keep writing")}
        </button>
      )}
    </li>
  );
}

export function OutboxPanel(): ReactElement | null {
  const messages = outbox.use();
  if (messages.length === 0) return null;
  return (
    <details className="compose-outbox">
      <summary>
        <span role="status">{t("Outbox ({count})", { count: messages.length })}</span>
      </summary>
      <p>
        {messages.every(({ isKept }) => isKept)
          ? t("These messages will be sent as soon as webmail is open and connected.")
          : t("Not saved: keep this page open")}
      </p>
      <ul>
        {messages.map((writing) => (
          <OutboxItem key={writing.draft.id} writing={writing} />
        ))}
      </ul>
    </details>
  );
}
