import { Button, Radio, Stack, Text } from "@mantine/core";
import { useState } from "react";

import { api, Problem, type Schemas } from "../../../shared/api/client";
import { plural, t } from "../../../shared/language";
import { Confirm } from "../../../shared/parts/feedback";
import { BulkStatus, useBulkAction } from "./bulk";
import { RuleTargetWarning } from "../../parts/rule-target-warning";

type User = Schemas["UserView"];

interface Props {
  users: User[];
  done: (ids: string[]) => void;
}

export function DeleteSelected(props: Props) {
  const [asking, setAsking] = useState(false);
  return (
    <>
      <Button size="xs" color="red" variant="light" onClick={() => setAsking(true)}>{t("Delete selected")}</Button>
      {asking && <DeleteDialog {...props} close={() => setAsking(false)} />}
    </>
  );
}

export function DeleteDialog({ users, done, close }: Props & { close: () => void }) {
  const [mailboxes, setMailboxes] = useState("retain");
  const action = useBulkAction(users, done, close);
  const busy = action.tried !== null;
  const remove = async (user: User) => {
    // The server would only disable such a user, which is not what the button says.
    if (!user.removable) throw new Problem(409, "mapped", t("The user still exists in the external directory."), t("Delete the user there first."));
    await api("delete", "/users/{id}", { at: { id: user.id }, query: { remove_mailbox: mailboxes === "delete" } });
  };
  return (
    <Confirm opened title={plural(action.left.length, "Delete {n} user?", "Delete {n} users?")} action={plural(action.left.length, "Delete user", "Delete users")}
      busy={busy} onConfirm={() => void action.run(remove)} onClose={() => !busy && close()}>
      <Stack>
        {/* The selection can include users from other pages of the list. */}
        <Text size="sm" className="wrap">{action.left.map((user) => user.mail || user.name).join(", ")}</Text>
        <RuleTargetWarning accounts={action.left.map((user: User): string => user.id)} />
        <Radio.Group label={t("Mailbox")} value={mailboxes} onChange={setMailboxes}>
          <Stack gap="xs" mt="xs">
            <Radio value="retain" disabled={busy} label={t("Retain the mailbox")} description={t("You can read, transfer, export or delete it later under Accounts › Retained mailboxes.")} />
            <Radio value="delete" disabled={busy} label={t("Delete the mailbox and all its messages")} description={t("This cannot be undone.")} />
          </Stack>
        </Radio.Group>
        <BulkStatus action={action} failedTitle={plural(action.failed.length, "{n} user was not deleted", "{n} users were not deleted")} />
      </Stack>
    </Confirm>
  );
}
