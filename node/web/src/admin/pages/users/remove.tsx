import { Alert, Radio, Stack, Text } from "@mantine/core";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { type Chosen, People } from "../../parts/people";
import { RemoveButton } from "../../../shared/parts/remove";

type User = Schemas["UserView"];

/** The button that removes a user, and asks what becomes of the mailbox. */
export function RemoveUser({ user, onRemoved }: { user: User; onRemoved: () => void }) {
  const [mailbox, setMailbox] = useState("keep");
  const [heir, setHeir] = useState<Chosen[]>([]);
  const remove = async () => {
    if (mailbox === "move" && heir.length === 0) throw new Error("Select the user who receives the mailbox.");
    const query = { remove_mailbox: mailbox === "remove", mail_to: mailbox === "move" ? heir[0]?.id : undefined };
    await api("delete", "/users/{id}", { at: { id: user.id }, query });
  };
  return (
    <RemoveButton label="Delete user" what={user.mail || user.name} onRemoved={onRemoved} remove={remove}
      consequence={<Stack>
        <Text>The user will no longer be able to sign in.</Text>
        <Radio.Group label="Mailbox" value={mailbox} onChange={setMailbox}>
          <Stack gap="xs" mt="xs">
            <Radio value="keep" label="Retain the mailbox" description="You can read, transfer, export or delete it later under Accounts › Retained mailboxes." />
            <Radio value="move" label="Transfer the mailbox to another user" description="It becomes a folder with subfolders in that user’s mailbox. The account is deleted when the transfer is complete." />
            <Radio value="remove" label="Delete the mailbox and all its messages" description="This cannot be undone." />
          </Stack>
        </Radio.Group>
        {mailbox === "move" && (
          <People title="Selected user" add="Transfer to" none="No user selected" kinds={["user"]} most={1} self={user.id}
            people={heir} set={setHeir} readOnly={false} />
        )}
      </Stack>} />
  );
}

/** How far the removal of a user is whose mailbox goes to somebody else. */
export function Successor({ user }: { user: User }) {
  const { successor } = user;
  if (!successor) return null;
  const there = Math.max(0, successor.messages - (user.used_items ?? successor.messages));
  return (
    <Alert color={successor.problem ? "red" : "blue"} title="This user is being deleted" role="status">
      <Text size="sm">
        The mailbox is being transferred to the folder “{successor.folder}” of {successor.name}: {there.toLocaleString()} of {successor.messages.toLocaleString()} messages transferred.
      </Text>
      {successor.problem && <Text size="sm">The transfer is stalled: {successor.problem}</Text>}
    </Alert>
  );
}
