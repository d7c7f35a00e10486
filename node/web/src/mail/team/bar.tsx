// The bar above a conversation in a team inbox: its assignee, its state and who is replying.
import "./team.css";

import { Menu } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { plural, t } from "../../shared/language";
import type { Account, Email } from "../inbox/data/account";
import { memberName, statusOf } from "../inbox/team-views";
import { ownAccount } from "../jmap/client";
import { Icon } from "../shell/icon";
import { assign, setClosed } from "./actions";
import { describeMark } from "./colleagues";
import { conversationQuery } from "./conversation";
import { startNote } from "./notes";

export { Notes } from "./notes";

interface Props {
  account: Account;
  email: Email;
}

function AssigneeMenu({ account, email }: Props): ReactElement {
  const { assigneeId } = statusOf(account, email);
  const option = (id: string | undefined, name: string): ReactElement => (
    <Menu.RadioItem
      key={id ?? ""}
      value={id ?? ""}
      checked={id === assigneeId}
      closeMenuOnClick
      onChange={() => void assign(account, [email], id ?? null)}
    >
      <bdi>{name}</bdi>
    </Menu.RadioItem>
  );
  return (
    <Menu position="bottom-start" shadow="md" withInitialFocusPlaceholder={false}>
      <Menu.Target>
        <button type="button" className="shell-button">
          <Icon name="contacts" size={16} />
          {assigneeId
            ? t("Assigned to {name}", { name: memberName(account, assigneeId) })
            : t("Assign…")}
          <Icon name="down" size={14} />
        </button>
      </Menu.Target>
      <Menu.Dropdown className="team-members">
        {account.members?.map(({ id, name }) => option(id, name))}
        <Menu.Divider />
        {option(undefined, t("Unassigned"))}
      </Menu.Dropdown>
    </Menu>
  );
}

export function TeamBar({ account, email }: Props): ReactElement {
  const { data } = useQuery(conversationQuery(account.id, email.threadId));
  const { assigneeId, isClosed } = statusOf(account, email);
  const noteCount = data?.notes.length ?? 0;
  const showNotes = (): void => document.querySelector<HTMLElement>(".team-notes")?.focus();
  return (
    <div className="team-bar" role="group" aria-label={t("Team inbox")}>
      <AssigneeMenu account={account} email={email} />
      {!assigneeId && (
        <button
          type="button"
          className="shell-button"
          onClick={() => void assign(account, [email], ownAccount())}
        >
          {t("Assign to me")}
        </button>
      )}
      <button
        type="button"
        className="shell-button"
        onClick={() => void setClosed({ account, emails: [email] }, !isClosed)}
      >
        <Icon name={isClosed ? "repeat" : "tasks"} size={16} />
        {isClosed ? t("Reopen") : t("Close conversation")}
      </button>
      <button type="button" className="shell-button" onClick={() => startNote(account, email)}>
        <Icon name="notes" size={16} />
        {t("Add note")}
      </button>
      {noteCount > 0 && (
        <button type="button" className="shell-button team-note-count" onClick={showNotes}>
          {plural(noteCount, "{n} note", "{n} notes")}
        </button>
      )}
      <p role="status">{data?.replying.map(describeMark).join(" ")}</p>
    </div>
  );
}
