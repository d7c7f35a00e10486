// Lists the closed drafts that the server does not have yet, above the Drafts folder.
import "../inbox/list/returned.css";

import type { ReactNode } from "react";

import { t } from "../../shared/language";
import { Icon } from "../shell/icon";
import { FIELDS } from "./draft";
import { compose } from "./open";
import { revision, type Writing, writings } from "./writing";

function LocalDraft({ writing: { draft } }: { writing: Writing }): ReactNode {
  const recipients = FIELDS.flatMap((field) => draft[field]).map(({ email }) => email);
  return (
    <button type="button" onClick={() => compose({ kind: "kept", id: draft.id })}>
      <b>
        <bdi>{draft.subject.trim() || t("(no subject)")}</bdi>
      </b>{" "}
      <bdi>{recipients.join(", ")}</bdi>
    </button>
  );
}

export default function LocalDrafts(): ReactNode {
  revision.use();
  const all = [...writings.values()].filter((one) => one.draft.end === "closed" && !one.isSaved);
  if (all.length === 0) return null;
  const title = all.every(({ isKept }) => isKept)
    ? t("Saved in this browser")
    : t("Not saved: keep this page open");
  return (
    <div className="mail-returned" role="group" aria-label={title}>
      <p aria-hidden>
        <Icon name="drafts" size={15} />
        {title}
      </p>
      {all.map((writing) => (
        <LocalDraft key={writing.draft.id} writing={writing} />
      ))}
    </div>
  );
}
