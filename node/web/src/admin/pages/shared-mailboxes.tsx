import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { AccountFields, AccountsPage, accountInput, newAccount, PublishedSwitch } from "../parts/accounts";
import { fieldError } from "../../shared/parts/feedback";
import { Editor } from "../../shared/parts/editor";
import { useTakeOver } from "../parts/override";
import { type Chosen, People } from "../parts/people";
import { useChange } from "../../shared/parts/sharing/home";

type Mailbox = Schemas["SharedMailboxView"];

export function SharedMailboxesPage() {
  const navigate = useNavigate();
  return (
    <AccountsPage<Mailbox>
      title={t("Shared mailboxes")}
      about={t("A team uses a shared mailbox, such as info@, to read and answer mail. Members sign in with their own accounts. Exchange shared mailboxes in a connected directory are added automatically.")}
      kind="shared-mailboxes"
      add={t("Add a shared mailbox")}
      load={(query) => api("get", "/shared-mailboxes", { query })}
      columns={[
        { title: t("Name"), cell: (one) => one.display_name || one.name, by: "display_name" },
        { title: t("Address"), cell: (one) => one.mail, by: "mail" },
        { title: t("Members"), cell: (one) => [...one.members, ...one.members_of_directory].map((member) => member.name).join(", ") || t("None") },
      ]}
      open={(id) => void navigate({ to: "/users/$id", params: { id }, search: { tab: "sharing" } })}
      editor={(_, close) => <NewMailbox close={close} />}
    />
  );
}

function NewMailbox({ close }: { close: () => void }) {
  const [account, setAccount] = useState(newAccount);
  const [members, setMembers] = useState<Chosen[]>([]);
  const takeOver = useTakeOver();
  const body = { ...accountInput(account), members: members.map((one) => one.id) };
  const save = useChange(() => takeOver.send((take_over) => api("post", "/shared-mailboxes", { body: { ...body, take_over } })), close);
  return (
    <Editor title={t("Add a shared mailbox")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}>
      <AccountFields form={account} set={setAccount} error={save.error} readOnly={false} nameLabel={t("Name")} nameHelp={t("This is the part of the email address before the @.")}
        withAddresses={t("One per line: a name in the same domain, or a full address.")} />
      <People title={t("Members")} add={t("Add a member")} description={t("These users and groups can read and answer the mail.")} none={t("No members")} kinds={["user", "group"]}
        people={members} set={setMembers} readOnly={false} error={fieldError(save.error, "members")} />
      <PublishedSwitch form={account} set={setAccount} readOnly={false} />
      {takeOver.dialog}
    </Editor>
  );
}
