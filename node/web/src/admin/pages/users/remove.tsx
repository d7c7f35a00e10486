import { Alert, Checkbox, Radio, Stack, Text } from "@mantine/core";
import { useState } from "react";

import { api, Problem, type Schemas } from "../../../shared/api/client";
import { said, t } from "../../../shared/language";
import { DeletedMailboxSize } from "../../parts/erasure";
import { type Chosen, People } from "../../parts/people";
import { RemoveButton } from "../../../shared/parts/remove";
import { RuleTargetWarning } from "../../parts/rule-target-warning";

type User = Schemas["UserView"];

/** The button that removes a user, and asks what becomes of the mailbox. */
export function RemoveUser({ user, onRemoved }: { user: User; onRemoved: () => void }) {
  const [mailbox, setMailbox] = useState("keep");
  const [heir, setHeir] = useState<Chosen[]>([]);
  const [keepAddresses, setKeepAddresses] = useState(false);
  const isShared = user.purpose === "shared";
  const remove = async () => {
    if (mailbox === "move" && heir.length === 0) throw new Problem(0, "invalid", t("Select the user who receives the mailbox."));
    const query = mailbox === "move" ? { mail_to: heir[0].id, keep_addresses: keepAddresses } : { remove_mailbox: mailbox === "remove" };
    await api("delete", "/users/{id}", { at: { id: user.id }, query });
  };
  return (
    <RemoveButton label={isShared ? t("Delete shared mailbox") : t("Delete user")} what={user.mail || user.name} onRemoved={onRemoved} remove={remove}
      consequence={<Stack>
        <Text>{isShared ? t("The members will lose access to the mailbox.") : t("The user will no longer be able to sign in.")}</Text>
        {!(mailbox === "move" && keepAddresses) && <RuleTargetWarning accounts={[user.id]} />}
        <Radio.Group label={t("Mailbox")} value={mailbox} onChange={setMailbox}>
          <Stack gap="xs" mt="xs">
            <Radio value="keep" label={t("Retain the mailbox")} description={t("You can read, transfer, export or delete it later under Accounts › Retained mailboxes.")} />
            <Radio value="move" label={t("Transfer the mailbox to another user")} description={t("It becomes a folder with subfolders in that user’s mailbox. The account is deleted when the transfer is complete.")} />
            <Radio value="remove" label={t("Delete the mailbox and all its messages")} description={t("This cannot be undone.")} />
          </Stack>
        </Radio.Group>
        {mailbox === "remove" && <DeletedMailboxSize items={user.used_items} />}
        {mailbox === "move" && (
          <People title={t("Selected user")} add={t("Transfer to")} none={t("No user selected")} kinds={["user"]} most={1} self={user.id}
            people={heir} set={setHeir} readOnly={false} />
        )}
        {mailbox === "move" && (
          <Checkbox label={t("Keep the address as an alias of the recipient")} description={t("This includes the user’s additional addresses.")} checked={keepAddresses}
            onChange={(e) => setKeepAddresses(e.currentTarget.checked)} />
        )}
        {user.mail && !(mailbox === "move" && keepAddresses) && (
          <Text size="sm">{t("Mail to {address} will no longer reach this mailbox, and the user’s forwarding will end.", { address: user.mail })}</Text>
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
    <Alert color={successor.problem ? "red" : "blue"} title={t("This user is being deleted")} role="status">
      <Text size="sm">
        {t("The mailbox is being transferred to the folder “{folder}” of {name}: {done} of {total} messages transferred.", { folder: successor.folder, name: successor.name, done: there, total: successor.messages })}
      </Text>
      {successor.problem && <Text size="sm">{t("The transfer is stalled: {problem}", { problem: said(successor.problem) })}</Text>}
    </Alert>
  );
}
