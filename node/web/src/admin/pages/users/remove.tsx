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
    if (mailbox === "move" && heir.length === 0) throw new Error("Choose who gets the mailbox.");
    const query = { remove_mailbox: mailbox === "remove", mail_to: mailbox === "move" ? heir[0]?.id : undefined };
    await api("delete", "/users/{id}", { at: { id: user.id }, query });
  };
  return (
    <RemoveButton what={user.mail || user.name} onRemoved={onRemoved} remove={remove}
      consequence={<Stack>
        <Text>The user can no longer sign on.</Text>
        <Radio.Group label="The mailbox" value={mailbox} onChange={setMailbox}>
          <Stack gap="xs" mt="xs">
            <Radio value="keep" label="Keep it" description="Under People › Kept mailboxes it can be read, given away, exported or erased later." />
            <Radio value="move" label="Give it to another user" description="As a folder with all folders below it. The account goes when all messages are there." />
            <Radio value="remove" label="Remove it with all messages" description="For good." />
          </Stack>
        </Radio.Group>
        {mailbox === "move" && (
          <People title="Who gets the mailbox" add="Who gets the mailbox" none="Nobody is chosen yet." kinds={["user"]} most={1} self={user.id}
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
    <Alert color={successor.problem ? "red" : "blue"} title="This user is being removed" role="status">
      <Text size="sm">
        {successor.name} gets the mailbox as the folder “{successor.folder}”: {there.toLocaleString()} of {successor.messages.toLocaleString()} messages are there.
      </Text>
      {successor.problem && <Text size="sm">It does not go on: {successor.problem}</Text>}
    </Alert>
  );
}
