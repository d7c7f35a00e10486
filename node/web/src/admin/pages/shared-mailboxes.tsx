import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { AccountFields, AccountsPage, accountInput, newAccount, PublishedSwitch } from "../parts/accounts";
import { fieldError } from "../../shared/parts/feedback";
import { Editor } from "../../shared/parts/editor";
import { type Chosen, People } from "../parts/people";
import { useChange } from "../../shared/parts/sharing/home";
import { ExistingUser } from "./users/users";

type Mailbox = Schemas["SharedMailboxView"];

export function SharedMailboxesPage() {
  return (
    <AccountsPage<Mailbox>
      title="Shared mailboxes"
      about="Addresses such as info@ that a team reads and answers. Nobody signs on as one. Those of Exchange appear here by themselves."
      kind="shared-mailboxes"
      add="Add a shared mailbox"
      load={(query) => api("get", "/shared-mailboxes", { query })}
      columns={[
        { title: "Name", cell: (one) => one.display_name || one.name, by: "display_name" },
        { title: "Address", cell: (one) => one.mail, by: "mail" },
        { title: "Members", cell: (one) => [...one.members, ...one.members_of_directory].map((member) => member.name).join(", ") || "Nobody" },
      ]}
      editor={(opened, close) => (opened.id ? <ExistingUser id={opened.id} close={close} tab="sharing" /> : <NewMailbox close={close} />)}
    />
  );
}

function NewMailbox({ close }: { close: () => void }) {
  const [account, setAccount] = useState(newAccount);
  const [members, setMembers] = useState<Chosen[]>([]);
  const save = useChange(() => api("post", "/shared-mailboxes", { body: { ...accountInput(account), members: members.map((one) => one.id) } }), close);
  return (
    <Editor title="Add a shared mailbox" opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}>
      <AccountFields form={account} set={setAccount} error={save.error} readOnly={false} nameLabel="Name" nameHelp="The first part of its address."
        withAddresses="One in each line: a name in the same domain, or a full address." />
      <People title="Members" add="Add a member" description="Users, or a group whose members read and answer" none="Nobody yet" kinds={["user", "group"]}
        people={members} set={setMembers} readOnly={false} error={fieldError(save.error, "members")} />
      <PublishedSwitch form={account} set={setAccount} readOnly={false} />
    </Editor>
  );
}
