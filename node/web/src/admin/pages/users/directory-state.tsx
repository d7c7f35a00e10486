// What the external directory says about a user, which no switch of the console overrides.
import { Alert, Button, Group, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { useRights } from "../../../shared/session";
import { MakeLocalDialog, RelinkButton } from "../../parts/account-links";

type State = Schemas["DirectoryState"];

/** The states that keep a person from signing in. */
const SHUT_OUT: State[] = ["disabled", "expired", "removed", "missing", "not_selected", "unknown"];

function describe(state: State): string {
  const texts: Record<State, string> = {
    enabled: t("The account is enabled in the directory."),
    disabled: t(
      "The account is disabled in the directory. The user cannot sign in until it is enabled there.",
    ),
    expired: t(
      "The account has expired in the directory. The user cannot sign in until its expiry date is changed there.",
    ),
    removed: t(
      "The account is no longer in the directory. The user cannot sign in until its entry is restored.",
    ),
    missing: t(
      "The account cannot be found in the directory, and its removal is not confirmed. Only a password that the directory accepts gives access.",
    ),
    not_selected: t(
      "The account is not selected in the directory connection. The user cannot sign in until it is selected.",
    ),
    shared: t("The directory defines the account as a shared mailbox, to which nobody signs in."),
    linked: t("The directory defines the account as a linked mailbox, to which nobody signs in."),
    unknown: t(
      "The account's state in the directory has not been read yet. Synchronise the directory connection.",
    ),
    disconnected: t("The directory connection of this account was removed."),
  };
  return texts[state];
}

export function DirectoryState({ user }: { user: Schemas["UserView"] }): ReactElement {
  const rights = useRights();
  return (
    <>
      <ReportedState user={user} />
      {rights.full && <EntryActions user={user} />}
    </>
  );
}

function EntryActions({ user }: { user: Schemas["UserView"] }): ReactElement {
  const [opened, setOpened] = useState(false);
  const former = useQuery({
    queryKey: ["former-entries", user.id],
    queryFn: () => api("get", "/former-entries", { query: { account: user.id } }),
  });
  return (
    <>
      {user.mapped && (
        <Group>
          <Button variant="default" onClick={() => setOpened(true)}>
            {t("Make local")}
          </Button>
        </Group>
      )}
      {former.data?.map((entry) => (
        <Group key={entry.id}>
          <Text size="sm" className="wrap">
            {t("Former directory entry")}: {entry.dn || entry.connection}
          </Text>
          {entry.dn && <RelinkButton label={t("Link again")} entries={[entry]} />}
        </Group>
      ))}
      {opened && <MakeLocalDialog of={{ accounts: [user.id] }} close={() => setOpened(false)} />}
    </>
  );
}

function ReportedState({ user }: { user: Schemas["UserView"] }): ReactElement | null {
  const state = user.directory_state;
  if (!state) return null;
  return (
    <>
      {SHUT_OUT.includes(state) ? (
        <Alert role="status" color="orange" variant="light">
          {describe(state)}
        </Alert>
      ) : (
        <Text size="sm" c="dimmed">
          {describe(state)}
        </Text>
      )}
      {user.password_reported && (
        <Alert role="status" color="orange" variant="light">
          {t(
            "The password was reported as stolen. It is refused until it is reset in the directory.",
          )}
        </Alert>
      )}
    </>
  );
}
